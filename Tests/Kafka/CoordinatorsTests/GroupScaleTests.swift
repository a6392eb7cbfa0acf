import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import Coordinators

struct GroupScaleTests {
    private func expectLinearWork(_ incarnation: (_ members: Int) throws -> Void) rethrows {
        let visits = try [30, 300].map { members in
            let visited = Gauge()
            try GroupScans.visited.withValue(visited) { try incarnation(members) }
            return visited.current
        }
        expectTrue(visits[0] > 0 && visits[1] <= 12 * visits[0], "\(visits)")
    }

    @Test(arguments: [false, true])
    func `ten times the classic members cost ten times the work`(areStatic: Bool) throws {
        try expectLinearWork { count in
            let coordinator = Coordinator()
            let members = try coordinator.formGroup(
                (0..<count).map { JoiningMember(instance: areStatic ? "i\($0)" : nil) }
            )
            for member in members {
                coordinator.sync(member.id, generation: member.generation)
                let commit = coordinator.askToCommit(
                    [("t", 0, 1)],
                    member: member.id,
                    generation: member.generation,
                    instance: member.instance
                )
                try expectEqual(coordinator.commitCodes(commit), [ErrorCode.none])
                coordinator.heartbeat(member.id, generation: member.generation)
            }
            for member in members { coordinator.leave(member.id) }
            expectEqual(coordinator.state(), "Empty")
        }
    }

    @Test func `ten times the members of a consumer group cost ten times the work`() throws {
        try expectLinearWork { count in
            let coordinator = Coordinator()
            coordinator.grow("t", to: Int32(count))
            var results = try (0..<count).map { try coordinator.ask(.join("m\($0)")) }
            for _ in 0..<3 {
                coordinator.wait(1_000)
                results = try results.map {
                    try coordinator.ask(
                        Heartbeat(
                            member: $0.member ?? "",
                            epoch: $0.epoch,
                            topics: ["t"],
                            owned: $0.assignment ?? [:],
                            rebalanceTimeout: 20_000
                        )
                    )
                }
            }
            try expectEqual(coordinator.described().groupState, "Stable")
            for _ in 0..<count {
                try expectEqual(coordinator.joined(coordinator.joinClassic()).code, ErrorCode.none)
            }
            for number in 0..<count { coordinator.send(Heartbeat(member: "m\(number)", epoch: -1)) }
            expectEqual(coordinator.memberIDs().count, count)
        }
    }

    @Test func `members keep their order when most of them leave`() throws {
        let coordinator = Coordinator()
        var ids = try coordinator.formGroup(Array(repeating: JoiningMember(), count: 9)).map(\.id)
        for place in [0, 3, 0, 5, 2, 0, 1] {
            coordinator.leave(ids.remove(at: place))
            expectEqual(coordinator.memberIDs(), ids)
        }
        let joins = ids.map { coordinator.join(JoiningMember(id: $0)) }
        try expectEqual(coordinator.joined(joins[1]).leader, ids[0])
    }

    @Test func `a layered map and its copy change apart`() {
        var map = LayeredMap<Int, Int>()
        for key in 0..<3 { map[key] = key }
        var copy = map
        (copy[0], copy[7]) = (nil, 7)
        map[1] = nil
        expectTrue(copy.all == [1: 1, 2: 2, 7: 7] && copy.count == 3 && copy[0] == nil)
        copy = LayeredMap()
        map[2] = 9
        expectEqual(map.all, [0: 0, 2: 9])
        expectEqual(map.count, 2)
    }
}
