import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

enum GroupSeek: Command {
    static let id = Positional(.wireName("GROUP"), "The group; it is created if --topic is given.")
    static let topics = Option(
        "--topic",
        short: "-t",
        PartitionSelection.kind,
        "A topic or some of its partitions; repeatable [wherever the group has an offset]."
    )
    static let start = Flag("--to-start", "To the oldest record.")
    static let end = Flag("--to-end", "Past the newest record.")
    static let offset = Option<Int64>("--to-offset", .integer(0...Int64.max), "To this offset.")
    static let time = Option(
        "--to-time",
        PointInTime.kind,
        "To the first record at or after this time, or else to the end."
    )
    static let shift = Option<Int64>(
        "--shift",
        .integer(Int64.min...Int64.max),
        "Forward by this many offsets, or back if it is negative."
    )
    static let share = Flag("--share", "Create the group as a share group.")
    static let spec = CommandSpec(
        "seek",
        "Moves the offsets of a group without members.",
        details: """
            A target outside a partition's log becomes the nearer end of it. A share group \
            delivers every record from its new start offset on, also those that it had accepted.
            """,
        parameters: [id, topics, start, end, offset, time, shift, share] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let id = context.arguments[id]
        let target = try target(context)
        let selections = context.arguments.all(topics)
        try await BatchClient.run(context) { client in
            let groups = GroupQueries(client: client)
            let described = try await groups.describe([id])[id]
            let isNew = described?.error?.code == .groupIdNotFound && !selections.isEmpty
            let group = isNew ? nil : try described?.get()
            try group?.requireInactive()
            let isShare = group.map { $0.kind == .share } ?? context.arguments[share]
            if let group, context.arguments[share], !isShare {
                throw CommandError(
                    "group \(id.wireText) is a \(group.protocolName) group",
                    remedy: "leave out --share"
                )
            }
            let positions = try await groups.positions(of: group.map { [$0] } ?? [])[id]?.get()
            let committed = positions?.offsets ?? [:]
            let queries = TopicQueries(client: client)
            var partitions = selections.isEmpty ? Array(committed.keys) : []
            for selection in selections {
                let topic = try await queries.topic(selection.topic)
                partitions += try topic.partitions(numbered: selection.partitions)
            }
            guard !partitions.isEmpty else {
                throw CommandError("group \(id.wireText) has no offsets", remedy: "add --topic")
            }
            let logs = try await queries.bounds(of: partitions.distinct, for: target)
            let seek = try Seek(logs, from: committed, to: target)
            let summary =
                "Set \(counted(logs.count, "offset")) of \(isNew ? "the new " : "")"
                + "\(isShare ? "share " : "")group \(id.wireText)."
            let undo =
                committed.isEmpty
                ? nil : await UndoHint(for: .offsets(groups: [id.wireText]), context)
            let warning = partitions.distinct.compactMap { positions?.shares[$0] }.lockWarning
            let plan = Plan(
                summary + target.dateSentence + warning + (undo?.sentence ?? ""),
                steps: seek.table
            )
            // A share group forgets its deliveries even if its offsets stay.
            let isSettled = !isShare && seek.steps.allSatisfy { $0.old == $0.new }
            if !isSettled || context.arguments[Plan.dryRun] {
                guard try await plan.confirm(context) else { return }
            }
            let done = try await apply(seek, to: id, isShare: isShare, with: client)
            let rows = seek.steps.filter { done.contains($0.partition) }.map { step -> [Cell] in
                [
                    .name(step.partition.topic), .integer(step.partition.partition),
                    .integer(step.new), .integer(step.lag), "set",
                ]
            }
            let columns = ["topic", "partition", "offset", "lag", "status"]
            context.output.print(changes: Table(columns, rows: rows)) {
                "Group \(id.wireText) is at offset \($0[2].text) of \($0[0].text)-\($0[1].text),"
                    + " with a lag of \($0[3].text)."
            }
            if !rows.isEmpty { await undo?.print() }
        }
    }

    private static func target(_ context: CommandContext) throws -> OffsetTarget {
        let arguments = context.arguments
        try arguments.requireOne(of: [start, end, offset, time, shift])
        if let offset = arguments[offset] { return .offset(offset) }
        if let distance = arguments[shift] { return .shift(distance) }
        if let moment = try context.time(time) { return .time(moment) }
        return arguments[start] ? .start : .end
    }

    /// The partitions that were set; the coordinator refuses them if a member has joined meanwhile.
    private static func apply(
        _ seek: Seek,
        to group: String,
        isShare: Bool,
        with client: BatchClient
    ) async throws -> Set<TopicPartition> {
        let offsets = seek.steps.newOffsets
        let results =
            isShare
            ? try await ShareGroupQueries(client: client).alter(offsets, in: group)
            : try await GroupQueries(client: client).commit(offsets, in: group)
        return Set(client.failures.values(of: seek.steps.map(\.partition), in: results).map(\.key))
    }
}

/// `orders`, or `orders:0,2` for two of its partitions.
struct PartitionSelection: Equatable {
    static let kind = ValueKind<Self>(
        "TOPIC[:N,...]",
        expected: "a topic, as in orders or orders:0,2"
    ) {
        let parts = $0.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        guard let topic = parts.first, !topic.isEmpty else { return nil }
        guard parts.count == 2 else { return Self(topic: String(topic), partitions: nil) }
        return ValueKind<Int32>.integer(0...Int32.max).list.parse(String(parts[1])).map {
            Self(topic: String(topic), partitions: $0)
        }
    }

    let topic: String
    /// `nil` for all.
    let partitions: [Int32]?
}

/// The new offsets of a group.
struct Seek {
    let steps: [SeekStep]

    init(
        _ logs: [(partition: TopicPartition, bounds: OffsetBounds)],
        from committed: GroupQueries.Offsets,
        to target: OffsetTarget
    ) throws(CommandError) {
        steps = try logs.map { partition, bounds throws(CommandError) in
            let old = committed[partition]
            guard let step = SeekStep(partition, in: bounds, from: old, to: target) else {
                throw CommandError(
                    "the group has no offset to shift in partition \(partition)",
                    remedy: "leave it out with --topic TOPIC:N,..., or use another target"
                )
            }
            return step
        }
    }

    var table: Table {
        Table(
            ["topic", "partition", "old_offset", "offset", "lag"],
            rows: steps.map {
                [
                    .name($0.partition.topic), .integer($0.partition.partition), .integer($0.old),
                    .integer($0.new), .integer($0.lag),
                ]
            }
        )
    }
}
