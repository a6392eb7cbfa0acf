import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import ReplicaPlanning

/// Shows moves as a plan and carries them out: throttled, a few at a time, with progress.
///
/// The cluster holds the state of every move, so an interrupted run leaves its moves under way and
/// throttled, and the next run waits for them.
struct MoveRun {
    /// Bytes per second; `nil` for none.
    static let rateKind = ValueKind<Int?>(
        "SIZE|none",
        expected: "bytes per second such as 50MiB, or none"
    ) { text in
        text == "none" ? .some(nil) : ByteSize.rate(text).flatMap { $0 > 0 ? .some($0) : nil }
    }
    static let rate = Option(
        "--throttle",
        rateKind,
        "Bytes per second that each node sends to new replicas, and receives for them [64MiB]."
    )
    static let limit = Option<Int>(
        "--max-moves",
        .integer(1...10_000),
        "Partitions that are copied at a time [16]."
    )
    static let parameters: [any Parameter] = [rate, limit] + Plan.parameters

    private static let pollInterval = Nanoseconds.milliseconds(100)
    private static let noteInterval = Nanoseconds.seconds(30)

    let client: ClusterClient
    private let context: CommandContext
    private let isPlanned: Bool
    private let reassignments: Reassignments
    private var throttle: MoveThrottle
    private(set) var running: [TopicPartition: [NodeID]] = [:]
    /// Where the replicas are once the running moves are complete.
    private(set) var partitions: [ReplicaLayout.Partition] = []
    private var sizes: [TopicPartition: Int64] = [:]
    /// They count what the running moves have yet to copy.
    private var disks: [NodeID: DiskCapacity] = [:]
    /// The log directories of the nodes that described them.
    private(set) var directories: [NodeID: [String]] = [:]
    /// The nodes that are up, but did not describe their disks.
    private var unmeasured: [NodeID] = []
    /// The partitions of the last layout whose traffic is unknown.
    private(set) var unratedCount = 0

    /// Moves that are not planned, but chosen by hand, pin their topics.
    init(_ context: CommandContext, isPlanned: Bool = false) async throws {
        (self.context, self.isPlanned) = (context, isPlanned)
        client = try await context.connect(as: isPlanned ? MovePlanner.clientID : nil)
        let clusterID = try await client.metadata().clusterId ?? ""
        reassignments = Reassignments(client: client)
        throttle = try MoveThrottle(clusterID: clusterID, client, context)
        try await refresh()
        guard !unmeasured.isEmpty else { return }
        context.output.warn(
            "the disk and the sizes of node \(abridged(unmeasured)) are unknown, so a plan may not fit"
        )
    }

    mutating func refresh() async throws {
        running = try await reassignments.running()
        partitions = try await reassignments.partitions(of: nil).map {
            .init(id: $0.id, replicas: running[$0.id] ?? $0.replicas)
        }
        let nodes = client.routes.brokers.keys.sorted().map(NodeID.init(_:))
        let storage = await reassignments.storage(of: nodes)
        unmeasured = nodes.filter { storage[$0] == nil }
        sizes = storage.values.reduce(into: [:]) { $0.merge($1.sizes, uniquingKeysWith: max) }
        disks = storage.compactMapValues(\.disk)
        directories = storage.mapValues(\.directories)
        for (id, target) in running {
            for node in target {
                disks[node]?.used += (sizes[id] ?? 0) - (storage[node]?.sizes[id] ?? 0)
            }
        }
    }

    /// The layout with the sizes, disks and rates by which the balancer plans too.
    mutating func layout(
        of cluster: ClusterMembership,
        _ admin: AdminClient
    ) async throws -> ReplicaLayout {
        var layout = cluster.layout(of: partitions)
        var rates: [String: [JSONValue]] = [:]
        var racks: [String: String] = [:]
        if cluster.featureLevel >= 5 {
            let traffic = try await admin.get("admin/cluster/balancer/traffic")
            for (topic, values) in traffic.json["bytes_per_second"]?.members ?? [] {
                rates[topic] = values.arrayValue
            }
            for (topic, rack) in traffic.json["preferred_racks"]?.members ?? [] {
                racks[topic] = rack.stringValue
            }
        }
        for (index, node) in layout.nodes.enumerated() { layout.nodes[index].disk = disks[node.id] }
        unratedCount = 0
        for (index, id) in partitions.map(\.id).enumerated() {
            let rate = rates[id.topic]?.dropFirst(max(0, Int(id.partition))).first?.integerValue
            if rate == nil { unratedCount += 1 }
            let traffic = min(max(0, rate ?? 0), ReplicaLayout.Partition.maxAmount)
            layout.partitions[index].traffic = traffic
            layout.partitions[index].preferredRack = racks[id.topic]
            layout.partitions[index].bytes = sizes[id] ?? 0
        }
        return layout
    }

    private var bytesPerSecond: Int? { context.arguments[Self.rate] ?? 64 << 20 }

    /// The plan for the moves; `suffix` describes what else the command does.
    ///
    /// - Throws: If the new replicas do not fit a disk.
    func plan(_ moves: [PartitionMove], suffix: String = "") throws(CommandError) -> Plan {
        let incoming = moves.map { (bytes: sizes[$0.partition] ?? 0, to: $0.added) }
        if let shortage = SpaceShortage(copying: incoming, disks: disks) {
            throw CommandError("\(shortage)", remedy: SpaceShortage.remedy)
        }
        let bytes = moves.map { (sizes[$0.partition] ?? 0) * Int64(min($0.added.count, 64)) }
        let rows: [[Cell]] = zip(moves, bytes).map { move, bytes in
            [
                .text(move.partition.topic), .integer(move.partition.partition), .nodes(move.from),
                .nodes(move.to), .size(bytes),
            ]
        }
        let copies = moves.reduce(0) { $0 + $1.added.count }
        let speed =
            bytesPerSecond.map { "at up to \(Cell.size($0).text)/s per node" } ?? "unthrottled"
        let total = Cell.size(
            bytes.reduce(0.0) { $0 + Double($1) } < 1e18 ? bytes.reduce(0, +) : nil
        )
        let sentences = [
            running.isEmpty ? "" : "Wait for \(counted(running.count, "move")) under way.",
            moves.isEmpty
                ? ""
                : "Reassign \(counted(moves.count, "partition")): copy \(counted(copies, "replica")), "
                    + "\(total.text), \(speed).",
            Self.warning(about: moves), suffix,
        ]
        return Plan(
            sentences.filter { !$0.isEmpty }.joined(separator: " "),
            steps: Table(["topic", "partition", "from", "to", "copies"], rows: rows)
        )
    }

    /// Empty unless a partition will tolerate fewer failures than now.
    private static func warning(about moves: [PartitionMove]) -> String {
        let weakened = moves.filter { $0.to.count < $0.from.count }
        guard let fewest = weakened.map(\.to.count).min() else { return "" }
        let consequence =
            switch fewest {
            case 1: "; with one, a lost disk loses the records"
            case 2: "; with two, either node's failure stops the partition"
            default: ""
            }
        return
            "Warning: \(counted(weakened.count, "partition")) will have fewer replicas\(consequence)."
    }

    /// Confirms and carries out the moves, and prints the result; `settled` says why there are none.
    ///
    /// Those that change nothing are neither shown nor counted, but the cluster gets them too.
    mutating func perform(_ asked: [PartitionMove], settled: String) async throws {
        let moves = asked.filter { $0.from != $0.to }
        let count = moves.count + running.count
        if count > 0 {
            guard try await plan(moves).confirm(context) else { return }
        }
        if !context.arguments[Plan.dryRun] { try await carryOut(asked) }
        context.output.print(
            count == 0 ? settled : "Reassigned \(counted(count, "partition")).",
            json: .object(["reassigned": .integer(count)])
        )
    }

    /// Returns once these moves and those under way are complete, and the throttle is restored.
    mutating func carryOut(_ moves: [PartitionMove]) async throws {
        context.interrupt.handle()
        do {
            try await setThrottle(for: moves)
            let limit = context.arguments[Self.limit] ?? 16
            try await drive(MoveQueue(moves, running: running, limit: limit, pins: !isPlanned))
            // One that somebody moved after the plan was made is on its way back.
            let unchanged = Set(moves.filter { $0.from == $0.to }.map(\.partition))
            if !unchanged.isEmpty { try await wait(for: unchanged) }
        } catch {
            await restoreThrottleAfterFailure()
            throw error
        }
        running = [:]
        try await throttle.restore()
    }

    /// Only warns of an error, which must not replace the one that ended the run.
    private mutating func restoreThrottleAfterFailure() async {
        do {
            // Moves that still run keep their throttle.
            if try await reassignments.running().isEmpty { try await throttle.restore() }
        } catch {
            guard throttle.isSet else { return }
            context.output.warn(
                "the throttle may still be set (\(CommandError(error).message ?? "")); "
                    + "`chronik cluster reassign --cancel` removes it"
            )
        }
    }

    /// Cancels these moves under way, and restores the throttle unless others need it.
    mutating func cancel(_ chosen: Set<TopicPartition>) async throws {
        try await reassignments.alter(chosen.sorted().map { ($0, nil) })
        try await wait(for: chosen)
        guard chosen.count < running.count, throttle.isSet else {
            return try await throttle.restore()
        }
        context.output.note(
            "The throttle stays for \(counted(running.count - chosen.count, "other move")) under way;"
                + " afterwards, `chronik cluster reassign --cancel` removes it."
        )
    }

    private func wait(for partitions: Set<TopicPartition>) async throws {
        let running = try await reassignments.running().filter { partitions.contains($0.key) }
        try await drive(MoveQueue([], running: running, limit: 1, pins: false))
    }

    private mutating func setThrottle(for moves: [PartitionMove]) async throws {
        let copied = moves.filter { !$0.added.isEmpty }.map(\.partition) + running.keys
        guard let bytesPerSecond, !copied.isEmpty else { return try await throttle.restore() }
        do {
            try await throttle.set(
                bytesPerSecond: bytesPerSecond,
                nodes: client.routes.brokers.keys.sorted(),
                topics: Set(copied.map(\.topic))
            )
        } catch let error as ClientError where error.code == .invalidRequest {
            throw CommandError("\(error)", remedy: "finish the upgrade, or use --throttle none")
        }
    }

    private func drive(_ queue: consuming MoveQueue) async throws {
        var lastNote = context.loop.clock.monotonic
        while !queue.isDone {
            guard !context.interrupt.isRequested else {
                throw CommandError(
                    "interrupted after \(queue.completed) of \(counted(queue.total, "move")); "
                        + "those under way go on",
                    remedy:
                        "run the command again to finish, or `chronik cluster reassign --cancel`",
                    exitCode: .interrupted
                )
            }
            try await reassignments.alter(queue.start().map { ($0.partition, $0.to) })
            let state = "\(queue.completed) of \(counted(queue.total, "partition")) moved"
            context.output.progress(state, done: Int64(queue.completed), of: Int64(queue.total))
            let now = context.loop.clock.monotonic
            if now - lastNote >= Self.noteInterval {
                lastNote = now
                context.output.note("\(state); \(await waitingFor(queue.running))")
            }
            await context.interrupt.sleep(for: Self.pollInterval, on: context.loop)
            try await check(queue.end(allBut: try await reassignments.running().keys))
        }
        context.output.endProgress()
    }

    private func waitingFor(_ running: [TopicPartition: [NodeID]]) async -> String {
        let text = "waiting for \(abridged(running.keys.sorted()))"
        guard let up = try? await client.metadata().brokers.map({ NodeID($0.nodeId) }) else {
            return text
        }
        let down = Set(running.values.joined()).subtracting(up).sorted()
        return down.isEmpty ? text : "\(text); down: node \(abridged(down))"
    }

    /// Checks that ended moves reached their targets: a move also ends when it is cancelled or gets
    /// another target.
    private func check(_ ended: [TopicPartition: [NodeID]]) async throws {
        guard !ended.isEmpty else { return }
        let topics = Set(ended.keys.map(\.topic)).sorted()
        let misplaced = try await context.readBack {
            try await reassignments.partitions(of: topics).first {
                ended[$0.id] ?? $0.replicas != $0.replicas
            }
        } until: {
            $0 == nil
        }
        guard let misplaced, let target = ended[misplaced.id] else { return }
        throw CommandError(
            "\(misplaced.id) is on nodes \(abridged(misplaced.replicas)), not on "
                + "\(abridged(target)): its move was cancelled or changed",
            remedy: "run the command again when no other reassignment is in progress"
        )
    }
}
