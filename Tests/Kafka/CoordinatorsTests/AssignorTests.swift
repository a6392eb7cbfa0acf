import Coordinators
import KafkaMessages
import Platform
import TestSupport
import Testing

private func topic(_ number: Int) -> KafkaUUID { KafkaUUID(high: 1, low: UInt64(number)) }

private func load(_ partitions: PartitionSet?) -> Int { partitions?.values.joined().count ?? 0 }

extension AssignmentInput {
    fileprivate init(_ members: [Member], counts: [Int32]) {
        let pairs = counts.enumerated().map { (topic($0.offset), $0.element) }
        self.init(members: members, partitionCounts: Dictionary(uniqueKeysWithValues: pairs))
    }

    fileprivate mutating func adopt(_ target: [String: PartitionSet]) {
        for index in members.indices { members[index].current = target[members[index].id] ?? [:] }
    }

    /// How many partitions `target` takes from members that have them now.
    fileprivate func moves(to target: [String: PartitionSet]) -> Int {
        var count = 0
        for member in members {
            for (topic, partitions) in member.current {
                count += Set(partitions).subtracting(target[member.id]?[topic] ?? []).count
            }
        }
        return count
    }

    /// A join, a leave, a larger topic or, unless all subscribe alike, a new subscription.
    fileprivate mutating func change(step: Int, alike: Bool, using random: inout SeededGenerator) {
        let all = (0..<partitionCounts.count).map(topic)
        let topics = alike ? all : all.filter { _ in Bool.random(using: &random) }
        let someone = members.indices.randomElement(using: &random)
        switch (Int.random(in: 0..<6, using: &random), someone) {
        case (0, let index?): members.remove(at: index)
        case (1, let index?): members[index].topics = topics
        case (2, _): partitionCounts[all[step % all.count], default: 0] += 3
        default:
            let id = "\(random.next() % 100)-\(step)"
            members.append(Member(id: id, instanceID: step % 3 == 0 ? id : nil, topics: topics))
        }
    }
}

struct AssignorTests {
    private typealias Member = AssignmentInput.Member

    private let a = topic(0)
    private let b = topic(1)

    @Test(arguments: Assignor.allCases)
    func `members without existing topics get an empty assignment`(assignor: Assignor) {
        #expect(assignor.assign(AssignmentInput([], counts: [3])).isEmpty)
        let members = [Member(id: "x", topics: []), Member(id: "y", topics: [a, topic(9)])]
        expectEqual(
            assignor.assign(AssignmentInput(members, counts: [0, 4])),
            ["x": [:], "y": [:]]
        )
    }

    @Test func `range gives the same partitions of equally large topics to one member`() {
        let members = ["z", "x", "y"].map { Member(id: $0, topics: [a, b]) }
        expectEqual(
            Assignor.range.assign(AssignmentInput(members, counts: [5, 5])),
            [
                "x": [a: [0, 1], b: [0, 1]], "y": [a: [2, 3], b: [2, 3]], "z": [a: [4], b: [4]],
            ]
        )
    }

    @Test func `range divides each topic among its own subscribers`() {
        let members = [
            Member(id: "x", topics: [a, a]), Member(id: "y", topics: [a, b]),
            Member(id: "z", topics: [b]),
        ]
        expectEqual(
            Assignor.range.assign(AssignmentInput(members, counts: [3, 1])),
            ["x": [a: [0, 1]], "y": [a: [2], b: [0]], "z": [:]]
        )
    }

    @Test(arguments: [("m", "n"), ("n", "m")])
    func `range ranks static members first, whatever their member ids`(one: String, two: String) {
        let members = [
            Member(id: "dynamic", topics: [a]), Member(id: two, instanceID: "2", topics: [a]),
            Member(id: one, instanceID: "1", topics: [a]),
        ]
        expectEqual(
            Assignor.range.assign(AssignmentInput(members, counts: [4])),
            [one: [a: [0, 1]], two: [a: [2]], "dynamic": [a: [3]]]
        )
    }

    // Scenario 24, KAFKA-18688.
    @Test(arguments: 0..<32)
    func `a balanced, uneven assignment stays put`(membersWithExtra: Int) {
        var next: Int32 = 0
        let members = (0..<5).map { (index: Int) -> Member in
            let start = next
            next += 2 + Int32(membersWithExtra >> index & 1)
            return Member(id: "m\(index)", topics: [a], current: [a: Array(start..<next)])
        }
        let target = Assignor.uniform.assign(AssignmentInput(members, counts: [next]))
        for member in members { expectEqual(target[member.id], member.current) }
    }

    @Test func `uniform drops partitions that are gone, unsubscribed or claimed twice`() {
        let members = [
            Member(id: "x", topics: [a], current: [a: [-1, 0, 0, 7], b: [0], topic(9): [0]]),
            Member(id: "y", topics: [a], current: [a: [0]]),
        ]
        expectEqual(
            Assignor.uniform.assign(AssignmentInput(members, counts: [2, 1])),
            ["x": [a: [0]], "y": [a: [1]]]
        )
    }

    @Test func `a joining member gets a share of each topic`() {
        let members = [
            Member(id: "x", topics: [a, b], current: [a: [0, 1, 2, 3], b: [0, 1, 2, 3]]),
            Member(id: "y", topics: [a, b]),
        ]
        let target = Assignor.uniform.assign(AssignmentInput(members, counts: [4, 4]))
        expectEqual(target["y"], [a: [2, 3], b: [2, 3]])
    }

    @Test func `uniform passes load on through a member that subscribes to both topics`() {
        let members = [
            Member(id: "x", topics: [a], current: [a: Array(0..<6)]),
            Member(id: "y", topics: [a, b], current: [b: [0, 1, 2]]), Member(id: "z", topics: [b]),
        ]
        let target = Assignor.uniform.assign(AssignmentInput(members, counts: [6, 3]))
        expectEqual(members.map { load(target[$0.id]) }, [4, 3, 2])
    }

    @Test func `500 members take 10,000 partitions from one in equal shares`() {
        let topics = (0..<10).map(topic)
        var input = AssignmentInput(
            [Member(id: "first", topics: topics)],
            counts: Array(repeating: 1000, count: 10)
        )
        input.adopt(Assignor.uniform.assign(input))
        input.members += (1..<500).map { Member(id: "m\($0)", topics: topics) }
        let target = Assignor.uniform.assign(input)
        expectTrue(target.count == 500)
        expectTrue(target.values.allSatisfy { load($0) == 20 })
        expectEqual(input.moves(to: target), 9980)
    }

    @Test(arguments: Assignor.allCases, [true, false])
    func `random histories keep the assignors' properties`(assignor: Assignor, alike: Bool) {
        for seed in 0..<sized(9, full: 25) as Range<UInt64> {
            var random = SeededGenerator(seed: seed)
            let counts = (0...seed % 6).map { _ in Int32.random(in: 1...20, using: &random) }
            var input = AssignmentInput([], counts: counts)
            for step in 0..<20 {
                for part in 0...step % 2 {
                    input.change(step: 2 * step + part, alike: alike, using: &random)
                }
                let place: Comment = "seed \(seed), step \(step)"
                let target = assignor.assign(input)
                expectTrue(isComplete(target, for: input), place)
                if assignor == .uniform {
                    expectTrue(isBalanced(target, for: input), place)
                    if alike { expectEqual(input.moves(to: target), fewestMoves(input), place) }
                }
                input.members.shuffle(using: &random)
                for index in input.members.indices { input.members[index].topics.reverse() }
                expectEqual(assignor.assign(input), target, place)
                input.adopt(target)
                expectEqual(assignor.assign(input), target, place)
            }
        }
    }

    /// Whether each partition of a subscribed topic has one owner, which subscribes to it.
    private func isComplete(_ target: [String: PartitionSet], for input: AssignmentInput) -> Bool {
        var owned: PartitionSet = [:]
        for member in input.members {
            guard let assignment = target[member.id] else { return false }
            for (topic, partitions) in assignment {
                guard member.topics.contains(topic), !partitions.isEmpty,
                    partitions == partitions.sorted()
                else { return false }
                owned[topic, default: []] += partitions
            }
        }
        let subscribed = Set(input.members.flatMap(\.topics))
        let all = input.partitionCounts.filter { subscribed.contains($0.key) }
        return owned.mapValues { $0.sorted() } == all.mapValues { Array(0..<$0) }
    }

    /// Whether no subscriber of a partition has two fewer partitions than its owner.
    private func isBalanced(_ target: [String: PartitionSet], for input: AssignmentInput) -> Bool {
        let loads = target.mapValues { load($0) }
        return target.allSatisfy { owner, assignment in
            input.members.allSatisfy { other in
                loads[other.id, default: 0] + 1 >= loads[owner, default: 0]
                    || !other.topics.contains { assignment[$0] != nil }
            }
        }
    }

    /// With equal subscriptions: what exceeds the quotas, when the most loaded get the larger ones.
    private func fewestMoves(_ input: AssignmentInput) -> Int {
        let total = Int(input.partitionCounts.values.reduce(0, +))
        let loads = input.members.map { load($0.current) }.sorted(by: >)
        var moves = 0
        for (rank, load) in loads.enumerated() {
            let quota = total / loads.count + (rank < total % loads.count ? 1 : 0)
            moves += max(0, load - quota)
        }
        return moves
    }
}
