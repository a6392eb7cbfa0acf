import TestSupport
import Testing

@testable import Balancing

struct LoadReportTests {
    @Test func `filling replicas count at their whole size, unless they do not fit`() {
        var report = LoadReport(
            totalBytes: 1_000,
            freeBytes: 600,
            replicas: (1...3).map { LoadReport.Replica(group: $0, bytes: 10) }
        )
        report.addMissing([1: 300, 2: 250])
        expectEqual(report.freeBytes, 600)
        report.addMissing([1: 300])
        expectEqual(report.replicas.map(\.bytes), [310, 10, 10])
        expectEqual(report.freeBytes, 300)
    }
}
