import Platform
import TestSupport
import Testing

@testable import Coordinators

struct TaskAssignorTests {
    private typealias Targets = [String: Set<StreamsTask>]

    /// A member's id is its process and a number, as in "2-1".
    private func assign(
        _ subtopologies: [TaskAssignor.Subtopology],
        to ids: [String],
        standbys: Int,
        after previous: Targets = [:]
    ) -> Targets {
        let members = ids.map {
            TaskAssignor.Member(id: $0, process: Self.process(of: $0), previous: previous[$0] ?? [])
        }
        return TaskAssignor.assign(subtopologies, to: members, standbys: standbys)
    }

    private static func process(of member: String) -> String { String(member.prefix { $0 != "-" }) }

    private func active(_ tasks: Set<StreamsTask>?) -> Set<TaskID> {
        Set((tasks ?? []).filter { $0.role == .active }.map(\.id))
    }

    @Test(arguments: 0..<sized(14, full: 40) as Range<UInt64>)
    func `every task is active once, in balance, and moves only for balance`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let subtopologies = (0...random.below(4)).map {
            TaskAssignor.Subtopology(
                id: "\($0)",
                taskCount: Int32(1 + random.below(12)),
                isStateful: random.below(2) == 0
            )
        }
        let tasks = subtopologies.flatMap(\.tasks)
        var (members, previous) = ([String](), Targets())
        for step in 0..<15 {
            if members.count > 1 && random.below(3) == 0 {
                members.remove(at: random.below(members.count))
            } else {
                members.append("\(random.below(4))-\(step)")
            }
            let standbys = random.below(3)
            let targets = assign(subtopologies, to: members, standbys: standbys, after: previous)
            defer { previous = targets }
            expectEqual(targets.values.flatMap(active).sorted(), tasks.sorted())
            let (share, extras) = tasks.count.quotientAndRemainder(dividingBy: members.count)
            expectTrue(
                members.allSatisfy { (share...share + 1).contains(active(targets[$0]).count) }
            )

            let had = members.map { active(previous[$0]).count }
            let most = had.reduce(0) { $0 + min($1, share) } + min(extras, had.count { $0 > share })
            let kept = members.map { active(previous[$0]).intersection(active(targets[$0])).count }
            expectEqual(kept.reduce(0, +), most)

            let copies = 1 + min(standbys, Set(members.map(Self.process)).count - 1)
            for subtopology in subtopologies {
                for task in subtopology.tasks {
                    let holders = targets.flatMap { member, target in
                        target.filter { $0.id == task }.map { _ in Self.process(of: member) }
                    }
                    expectEqual(holders.count, (subtopology.isStateful ? copies : 1))
                    expectEqual(Set(holders).count, holders.count)
                }
            }
            expectEqual(
                assign(subtopologies, to: members.reversed(), standbys: standbys, after: previous),
                targets
            )
        }
    }

    @Test func `fewer tasks than threads are spread over the processes`() {
        let subtopology = TaskAssignor.Subtopology(id: "0", taskCount: 3, isStateful: false)
        let members = ["a-1", "a-2", "a-3", "b-1", "b-2", "b-3", "c-1"]
        let busy = assign([subtopology], to: members, standbys: 0).filter { !$0.value.isEmpty }
        expectEqual(busy.keys.map(Self.process).sorted(), ["a", "b", "c"])
    }

    @Test func `equal processes share each subtopology and the standbys, which then stay`() {
        let subtopologies = ["0", "1"].map {
            TaskAssignor.Subtopology(id: $0, taskCount: 6, isStateful: true)
        }
        let members = ["a-1", "b-1", "c-1"]
        let targets = assign(subtopologies, to: members, standbys: 1)
        for target in targets.values {
            expectEqual(target.count, 8)
            expectEqual(active(target).count { $0.subtopology == "0" }, 2)
        }
        expectEqual(assign(subtopologies, to: members, standbys: 1, after: targets), targets)
    }
}
