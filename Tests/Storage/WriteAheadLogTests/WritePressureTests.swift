import TestSupport
import Testing

@testable import WriteAheadLog

struct WritePressureTests {
    @Test func `produces are limited no later than any other write to the WAL`() {
        let produces = WritePressure.allCases.map { $0.admission(of: .produce) }
        expectEqual(produces, produces.sorted())
        for level in WritePressure.allCases {
            for kind in [WriteKind.internalRecord, .replication, .metadata] {
                #expect(level.admission(of: .produce) >= level.admission(of: kind))
            }
        }
    }

    @Test func `a filling WAL passes its levels in order, and a release ends them`() throws {
        let harness = LogHarness()
        let log = try harness.open()
        var levels = [log.pressure]
        while log.pressure < .walOverLimit {
            harness.write(3)
            if levels.last != log.pressure { levels.append(log.pressure) }
        }
        expectEqual(levels, [.normal, .walNearLimit, .walAtLimit, .walOverLimit])
        log.release(before: .max)
        expectEqual(log.pressure, .normal)
    }
}
