/// The sticky assignor of streams groups.
///
/// Every task is active on one member, and the members' numbers of active tasks differ by one at most.
/// A task stays where it was, else goes where its standby was, else where most of its state is on disk.
/// No process has a task twice.
struct TaskAssignor {
    /// Bounds the comparisons of client tags in one assignment, which runs on the event loop.
    private static let tagComparisons = 2_000_000

    struct Member {
        let id: String
        let process: String
        /// The member's previous target, which may name tasks that are gone.
        let previous: Set<StreamsTask>
        /// The offsets of the task state on the member's disk.
        var stored: [TaskID: Int64] = [:]
        /// The member's value for each client tag by which standbys are spread; equally long for
        /// all members.
        var tags: [String?] = []
    }

    struct Subtopology {
        let id: String
        let taskCount: Int32
        /// Only tasks with state have standbys.
        let isStateful: Bool

        var tasks: [TaskID] {
            (0..<max(0, taskCount)).map { TaskID(subtopology: id, partition: $0) }
        }
    }

    /// The processes take turns in this order, so that ties spread tasks over them.
    private let members: [Member]
    /// By member.
    private let processOf: [Int]
    /// The members of each process.
    private let threads: [[Int]]
    private var previousOwners: [StreamsTask: [Int]] = [:]
    /// The members with state of each task on their disks, the most advanced first.
    private var stores: [TaskID: [(offset: Int64, member: Int)]] = [:]
    /// By member.
    private var targets: [Set<StreamsTask>]
    /// The number of tasks of each process.
    private var processLoads: [Int]
    /// The processes that have each task.
    private var holders: [TaskID: [Int]] = [:]

    /// The target per member id; every member has an entry, and their order does not matter.
    ///
    /// A task gets fewer than `standbys` if there are not enough processes.
    static func assign(
        _ subtopologies: [Subtopology],
        to members: [Member],
        standbys: Int
    ) -> [String: Set<StreamsTask>] {
        guard !members.isEmpty else { return [:] }
        var assignor = TaskAssignor(members)
        assignor.assignActive(subtopologies.flatMap(\.tasks))
        let copies = min(standbys, assignor.threads.count - 1)
        if copies > 0 {
            let stateful = subtopologies.filter(\.isStateful).flatMap(\.tasks)
            if members[0].tags.isEmpty {
                assignor.assignStandbys(stateful, copies)
            } else {
                assignor.spreadStandbys(stateful, copies)
            }
        }
        return Dictionary(zip(assignor.members.map(\.id), assignor.targets)) { first, _ in first }
    }

    private init(_ given: [Member]) {
        let processes = Dictionary(grouping: given, by: \.process).sorted { $0.key < $1.key }
        var turns: [(rank: Int, process: Int, member: Member)] = []
        for (process, entry) in processes.enumerated() {
            for (rank, member) in entry.value.sorted(by: { $0.id < $1.id }).enumerated() {
                turns.append((rank, process, member))
            }
        }
        turns.sort { ($0.rank, $0.process) < ($1.rank, $1.process) }
        var threads = [[Int]](repeating: [], count: processes.count)
        for (index, turn) in turns.enumerated() {
            threads[turn.process].append(index)
            for task in turn.member.previous { previousOwners[task, default: []].append(index) }
            for (task, offset) in turn.member.stored {
                stores[task, default: []].append((offset, index))
            }
        }
        stores = stores.mapValues { $0.sorted { ($1.offset, $0.member) < ($0.offset, $1.member) } }
        self.threads = threads
        members = turns.map(\.member)
        processOf = turns.map(\.process)
        targets = Array(repeating: [], count: turns.count)
        processLoads = Array(repeating: 0, count: processes.count)
    }

    private mutating func give(_ task: TaskID, as role: StreamsTask.Role, to member: Int) {
        precondition(
            holders[task]?.contains(processOf[member]) != true,
            "process \(members[member].process) gets \(task) twice"
        )
        targets[member].insert(StreamsTask(id: task, role: role))
        processLoads[processOf[member]] += 1
        holders[task, default: []].append(processOf[member])
    }

    private func previous(_ role: StreamsTask.Role, of task: TaskID) -> [Int] {
        previousOwners[StreamsTask(id: task, role: role)] ?? []
    }

    private func storing(_ task: TaskID) -> [Int] { stores[task]?.map(\.member) ?? [] }

    /// The members on which a standby has least to restore, the best first.
    private func warm(for task: TaskID) -> [Int] {
        previous(.standby, of: task) + previous(.active, of: task) + storing(task)
    }

    /// The number of tasks per member in an even distribution, rounded up.
    private func quota(withStandbys count: Int) -> Int {
        (holders.count + count + members.count - 1) / members.count
    }

    /// In this order, a member with too many tasks gives up some of every subtopology.
    private static func byPartition(_ tasks: [TaskID]) -> [TaskID] {
        tasks.sorted { ($0.partition, $0.subtopology) < ($1.partition, $1.subtopology) }
    }

    private mutating func assignActive(_ tasks: [TaskID]) {
        let share = tasks.count / members.count
        // How many members may still have one task more than their share.
        var extras = tasks.count % members.count
        let ordered = Self.byPartition(tasks)
        for role in [StreamsTask.Role.active, .standby] {
            for task in ordered where holders[task] == nil {
                let owner = previous(role, of: task).min { targets[$0].count < targets[$1].count }
                guard let owner, targets[owner].count < share + min(extras, 1) else { continue }
                if targets[owner].count == share { extras -= 1 }
                give(task, as: .active, to: owner)
            }
        }
        for task in ordered where holders[task] == nil {
            let limit = share + min(extras, 1)
            guard let owner = storing(task).first(where: { targets[$0].count < limit }) else {
                continue
            }
            if targets[owner].count == share { extras -= 1 }
            give(task, as: .active, to: owner)
        }
        var heap = MemberHeap(members.indices) { targets[$0].count }
        for task in tasks where holders[task] == nil {
            guard let member = heap.first(key: { targets[$0].count }) else { return }
            give(task, as: .active, to: member)
        }
    }

    private mutating func assignStandbys(_ tasks: [TaskID], _ copies: Int) {
        let quota = quota(withStandbys: tasks.count * copies)
        for task in Self.byPartition(tasks) {
            for owner in warm(for: task) {
                let held = holders[task] ?? []
                if held.count <= copies, !held.contains(processOf[owner]),
                    targets[owner].count < quota
                {
                    give(task, as: .standby, to: owner)
                }
            }
        }
        var processes = MemberHeap(threads.indices) { load(of: $0) }
        var heaps = threads.map { MemberHeap($0) { targets[$0].count } }
        for task in tasks {
            var passed: [Int] = []
            while let held = holders[task], held.count <= copies,
                let process = processes.first(key: { load(of: $0) })
            {
                processes.removeFirst()
                passed.append(process)
                guard !held.contains(process),
                    let member = heaps[process].first(key: { targets[$0].count })
                else { continue }
                give(task, as: .standby, to: member)
            }
            for process in passed { processes.insert(process, key: load(of: process)) }
        }
    }

    /// Puts each standby where it shares the fewest client tags with the task's other copies.
    ///
    /// Tags take priority over stickiness, and stickiness over balance. In a very large group, each
    /// standby is compared on only a rotating subset of the processes.
    private mutating func spreadStandbys(_ tasks: [TaskID], _ copies: Int) {
        let quota = quota(withStandbys: tasks.count * copies)
        let perProcess = max(1, tasks.count * copies * copies * members[0].tags.count)
        let compared = min(threads.count, max(copies + 1, Self.tagComparisons / perProcess))
        var heaps = threads.map { MemberHeap($0) { targets[$0].count } }
        var first = 0
        for task in Self.byPartition(tasks) {
            while let held = holders[task], held.count <= copies {
                let processes = (first..<first + compared).map { $0 % threads.count }
                first = (first + compared) % threads.count
                let warm = warm(for: task).filter { !held.contains(processOf[$0]) }
                let best = (processes.filter { !held.contains($0) } + warm.map { processOf[$0] })
                    .map { (shared: sharedTags(of: $0, with: held), load: load(of: $0), id: $0) }
                    .min { $0 < $1 }
                guard let best else { break }
                let kept = warm.first {
                    targets[$0].count < quota
                        && sharedTags(of: processOf[$0], with: held) == best.shared
                }
                guard let member = kept ?? heaps[best.id].first(key: { targets[$0].count }) else {
                    break
                }
                give(task, as: .standby, to: member)
            }
        }
    }

    /// A tag that the process lacks counts as shared, since the process may be in the same place.
    private func sharedTags(of process: Int, with others: [Int]) -> Int {
        let own = members[threads[process][0]].tags
        return others.reduce(0) { sum, other in
            sum + zip(own, members[threads[other][0]].tags).count { $0 == nil || $0 == $1 }
        }
    }

    /// Tasks per thread, in fixed point.
    private func load(of process: Int) -> Int {
        (processLoads[process] << 20) / threads[process].count
    }
}
