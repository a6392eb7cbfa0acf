import Admin
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security
import Undo

/// Deletes a topic's oldest records.
///
/// The plan's id carries the new starts, so records that arrive after the preview stay. It also carries
/// the number of records, which an undo in between would raise.
struct TopicTruncation: ConsoleChange {
    private enum Limit: String, CaseIterable { case end, offset, time }

    private static let maxListed = 20

    private let topic: MetadataImage.Topic
    /// The offsets to delete, by partition; no range is empty.
    private let deleted: [Int32: Range<Offset>]
    let plan: ChangePlan

    var undoSubject: ActSummary.Subject? { .topic(topic.name) }

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let topic = try client.topic(parameters.text("topic"), for: .delete, .deleteRecords)
        if let reason = Self.refusal(of: topic, client) { throw ConsoleError(409, reason) }
        let partitions = try parameters.partitions(of: topic)
        let isDryRun = try parameters.flag("dry_run")
        let (target, extent) = try Self.target(parameters)
        var ranges = try await Self.offsets(before: target, in: partitions, of: topic, client)
        var starts = ranges.map(\.upperBound.rawValue)
        var planned = Self.total(ranges)
        if !isDryRun, let scope = try ChangePlan.confirmedScope(in: parameters) {
            starts = scope.split(separator: "-").compactMap { Int64($0) }
            planned = starts.popLast() ?? 0
            ranges = zip(ranges, starts).map { $0.clamped(to: 0..<Offset($1)) }
        }
        guard Self.total(ranges) <= planned else {
            throw ConsoleError(
                409,
                "more records would be deleted than the plan said; preview it again"
            )
        }
        let steps = zip(partitions, ranges).filter { !$1.isEmpty }
        guard !steps.isEmpty else {
            throw ConsoleError(409, "there is nothing to delete: no record is \(extent)")
        }
        let deleted = Dictionary(uniqueKeysWithValues: steps)
        // The whole change is refused if some leaders could not be asked.
        for leader in steps.compactMap({ client.leader(of: $0.0, in: topic) }) {
            try client.requireLevel(for: .deleteRecords, leader)
        }
        let place =
            partitions.count == 1
            ? "partition \(partitions[0])" : counted(partitions.count, "partition")
        let lines = steps.map {
            "Partition \($0): offsets \($1.lowerBound) to \($1.upperBound - 1)"
        }
        var plan = ChangePlan(
            resource: "topic:\(topic.name)",
            summary: "Delete the records \(extent) in \(place) of \(topic.name).",
            details: ["Up to \(Self.count(ranges)) in all"] + Self.abridged(lines, "partition"),
            basis: "\(topic.id) \(partitions) \(starts)",
            scope: (starts + [planned]).map { "\($0)" }.joined(separator: "-")
        )
        if isDryRun {
            plan.warnings = await Self.skips(deleted, of: topic, client)
            plan.warnings.append(await client.undoSentence(for: .deleteRecords(topic: topic.name)))
        }
        (self.topic, self.deleted, self.plan) = (topic, deleted, plan)
    }

    /// Why DeleteRecords would be refused; it has neither a dry run nor error messages.
    private static func refusal(of topic: MetadataImage.Topic, _ client: ConsoleContext) -> String?
    {
        if topic.isInternal || topic.holdsSchemas {
            return "\(topic.name) holds the cluster's own state, so its records cannot be deleted"
        }
        if topic.isReadOnly {
            return "\(topic.name) is a read-only mirror; delete the records on its source"
        }
        let compaction = client.sources.configuration(of: topic, in: client.image).compaction
        return compaction?.alsoDeletes == false
            ? "\(topic.name) is only compacted; its cleanup.policy must include delete" : nil
    }

    private static func target(
        _ parameters: ConsoleParameters
    ) throws(ConsoleError) -> (OffsetTarget, extent: String) {
        switch try parameters.choice("before") as Limit {
        case .end: return (.end, "before the current end")
        case .offset:
            let offset = Int64(try parameters.integer("offset"))
            return (.offset(offset), "before offset \(offset)")
        case .time:
            let time = try parameters.time("time_ms")
            return (.time(time), "before \(UTCText.iso8601(milliseconds: time))")
        }
    }

    private static func offsets(
        before target: OffsetTarget,
        in partitions: [Int32],
        of topic: MetadataImage.Topic,
        _ client: ConsoleContext
    ) async throws(ConsoleError) -> [Range<Offset>] {
        let time: Int64? = if case .time(let time) = target { time } else { nil }
        let all = await client.bounds(of: partitions, in: topic, time: time)
        return try partitions.map { index throws(ConsoleError) in
            let bounds = try (all[index] ?? .failure(ConsoleError(503, "no response"))).mapError {
                ConsoleError($0.status, "nothing was deleted: partition \(index): \($0.message)")
            }.get()
            // Such an offset was probably meant for another partition.
            if case .offset(let offset) = target, offset > bounds.end {
                throw ConsoleError(
                    400,
                    "partition \(index) ends at offset \(bounds.end), before \(offset); choose a "
                        + "partition, or delete all records"
                )
            }
            return Offset(
                bounds.start
            )..<Offset(max(bounds.start, target.offset(in: bounds) ?? bounds.start))
        }
    }

    /// Warnings about the groups that have not processed the records.
    private static func skips(
        _ deleted: [Int32: Range<Offset>],
        of topic: MetadataImage.Topic,
        _ client: ConsoleContext
    ) async -> [String] {
        let (groups, isComplete) = await GroupPages(client: client).readers(of: topic.name)
        let lines = groups.compactMap { group -> String? in
            let unread = group.partitions.filter { $0.id.topic == topic.name }.compactMap {
                deleted[$0.id.partition]?.clamped(to: $0.committedOffset..<Offset.max)
            }
            return unread.allSatisfy(\.isEmpty)
                ? nil : "The group \(group.summary.id.wireText) would skip up to \(count(unread))."
        }
        let unknown = "Some groups cannot be read, and may not have processed these records."
        return abridged(lines, "group") + (isComplete ? [] : [unknown])
    }

    private static func count(_ ranges: [Range<Offset>]) -> String {
        counted(total(ranges), "record")
    }

    private static func total(_ ranges: [Range<Offset>]) -> Int64 {
        ranges.reduce(0) { $0 &+ $1.upperBound.rawValue &- $1.lowerBound.rawValue }
    }

    private static func abridged(_ lines: [String], _ noun: String) -> [String] {
        guard lines.count > maxListed else { return lines }
        return lines.prefix(maxListed) + ["And \(counted(lines.count - maxListed, "more \(noun)"))"]
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        let results = await client.askLeaders(of: deleted.keys.sorted(), in: topic) { leader, led in
            var starts: [TopicPartition: Int64] = [:]
            for index in led {
                starts[.init(topic: topic.name, partition: index)] =
                    deleted[index]?.upperBound.rawValue
            }
            let request = DeleteRecordsRequest(
                before: starts,
                timeoutMs: ConsoleContext.changeTimeoutMilliseconds
            )
            return try await client.send(request, version: 2, to: leader).topics
                .flatMap(\.partitions).map { ($0.partitionIndex, $0.errorCode, $0.lowWatermark) }
        }
        try ConsoleError.check(partitions: results)
        return "Deleted up to \(Self.count(Array(deleted.values))) of \(topic.name)."
    }
}
