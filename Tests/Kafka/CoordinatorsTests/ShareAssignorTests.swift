import KafkaMessages
import TestSupport
import Testing

@testable import Coordinators

struct ShareAssignorTests {
    private static let topic = KafkaUUID(high: 1, low: 1)

    private func assign(_ partitions: Int32, current: [[Int32]]) -> [[Int32]] {
        let members = current.enumerated().map {
            AssignmentInput.Member(id: "\($0)", topics: [Self.topic], current: [Self.topic: $1])
        }
        return ShareAssignor.assign([Self.topic: Array(0..<partitions)], to: members).map {
            $0[Self.topic] ?? []
        }
    }

    @Test(arguments: [1, 2, 3, 5, 8, 13] as [Int32])
    func `while members come and go, everyone has work and every partition equally many`(
        partitions: Int32
    ) {
        var shares: [[Int32]] = []
        for grows in [Bool](repeating: true, count: 30) + [Bool](repeating: false, count: 29) {
            if grows { shares.append([]) } else { shares.remove(at: shares.count / 3) }
            shares = assign(partitions, current: shares)
            let sharing = (shares.count + Int(partitions) - 1) / Int(partitions)
            let sizes = shares.map(\.count).sorted()
            expectTrue(
                (0..<partitions).allSatisfy { index in
                    shares.count { $0.contains(index) } == sharing
                },
                "\(shares)"
            )
            expectTrue(sizes[0] >= 1 && sizes[sizes.count - 1] - sizes[0] <= 1, "\(shares)")
            expectTrue(shares.allSatisfy { Set($0).count == $0.count }, "\(shares)")
            expectEqual(assign(partitions, current: shares), shares)
        }
    }

    @Test func `a new member takes only its own share from the others`() {
        expectEqual(assign(6, current: [[0, 2, 4], [1, 3, 5], []]), [[0, 2], [1, 3], [4, 5]])
    }

    @Test func `members get only their topics, and the remainders are spread`() {
        let topics = (0..<3).map { KafkaUUID(high: 1, low: $0) }
        let members = [topics, Array(topics[..<2])].map {
            AssignmentInput.Member(id: "\($0.count)", topics: $0, current: [:])
        }
        let shares = ShareAssignor.assign(
            [topics[0]: [0, 1, 2], topics[1]: [0, 1, 2], topics[2]: [0]],
            to: members
        )
        expectEqual(
            shares.map { share in topics.map { share[$0]?.count ?? 0 } },
            [
                [2, 1, 1], [1, 2, 0],
            ]
        )
    }
}
