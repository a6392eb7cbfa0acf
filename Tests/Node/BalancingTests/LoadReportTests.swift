import TestSupport
import Testing

@testable import Balancing

struct LoadReportTests {
    @Test func `a filling replica counts at its whole size, unless the rest does not fit`() {
        var report = LoadReport(
            totalBytes: 1_000,
            freeBytes: 600,
            replicas: (1...3).map { LoadReport.Replica(group: $0, bytes: 10) }
        )
        report.addMissing([1: 300, 2: 250])
        expectEqual(report.replicas.map(\.bytes), [310, 10, 10])
        expectEqual(report.freeBytes, 300)
    }
}
