import Admin
import ClusterMetadata
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import NodeClient
import NodeCore
import Platform
import Security
import Undo

/// Sets the offsets of a group without members in one topic.
struct OffsetReset: ConsoleChange {
    private enum Kind: String, CaseIterable { case start, end, offset, time }

    private let group: GroupLag
    private let steps: [SeekStep]
    /// `nil` unless this is a dry run.
    private var forecast: String?
    let plan: ChangePlan

    var undoSubject: ActSummary.Subject? { .group(group.summary.id) }

    /// Only the writers setting `none` forbids a reset of a consumer group, for compatibility with
    /// releases without that setting.
    static func requireAccess(of client: ConsoleContext) throws(ConsoleError) {
        if !client.mayResetConsumerGroups { try client.requireWriteAccess() }
    }

    /// Checks the same ACLs as the commit, so that a dry run is refused if the reset would be.
    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let groupID = try parameters.text("group")
        let kind: Kind = try parameters.choice("to")
        let target: OffsetTarget =
            switch kind {
            case .start: .start
            case .end: .end
            case .offset: .offset(Int64(try parameters.integer("offset")))
            case .time: .time(try parameters.time("time_ms"))
            }
        try client.require(.read, on: .group(groupID.asWireString), for: .offsetCommit)
        let topic = try client.topic(parameters.text("topic"), for: .read, .offsetCommit)
        let partitions = try parameters.partitions(of: topic)
        let group = try await GroupPages(client: client).find(groupID)
        if group.summary.type == .share { try client.requireWriteAccess() }
        guard group.summary.members == 0 else { throw .groupHasMembers }
        let steps = try await Self.steps(of: group, to: target, partitions, in: topic, client)
        let offsets = steps.prefix(32).map { "\($0.partition.partition)=\($0.new)" }
        (self.group, self.steps) = (group, steps)
        plan = ChangePlan(
            resource: "group:\(group.summary.id)",
            summary: "\(steps.count) partitions of \(topic.name) to \(kind): "
                + offsets.joined(separator: " ")
        )
        if try parameters.flag("dry_run") {
            let undo = await client.undoSentence(for: .changeGroups([group.summary.id]))
            let changed = Set(steps.map(\.partition))
            let locks = group.partitions.filter { changed.contains($0.id) }.total(of: \.lockedJobs)
            forecast = (LockedJobs.warning(locks).map { "\($0) " } ?? "") + undo
        }
    }

    func response(summary: String, isDryRun: Bool) -> JSONValue {
        let rows = steps.map { step in
            JSONValue.object([
                "partition": .integer(step.partition.partition),
                "current_offset": .offset(step.old.map(Offset.init(_:))),
                "new_offset": .offset(Offset(step.new)), "lag": .integer(step.lag),
            ])
        }
        return .object([
            "dry_run": .bool(isDryRun), "partitions": .array(rows), "forecast": .optional(forecast),
        ])
    }

    private static func steps(
        of group: GroupLag,
        to target: OffsetTarget,
        _ partitions: [Int32],
        in topic: MetadataImage.Topic,
        _ client: ConsoleContext
    ) async throws(ConsoleError) -> [SeekStep] {
        let time: Int64? = if case .time(let time) = target { time } else { nil }
        let bounds = await client.bounds(of: partitions, in: topic, time: time)
        let current = Dictionary(group.partitions.map { ($0.id, $0.committedOffset) }) { $1 }
        var steps: [SeekStep] = []
        for index in partitions {
            do throws(ConsoleError) {
                let id = TopicPartition(topic: topic.name, partition: index)
                guard let found = try bounds[index]?.get(),
                    let step = SeekStep(id, in: found, from: current[id]?.rawValue, to: target)
                else { continue }
                steps.append(step)
            } catch {
                throw ConsoleError(
                    error.status,
                    "nothing was reset: partition \(index): \(error.message)"
                )
            }
        }
        return steps
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        if group.summary.type == .share {
            try await restart(as: client)
        } else {
            try await client.commit(.init(group: group.summary.id, steps.newOffsets))
        }
        return "Reset the group \(group.summary.id.wireText)."
    }

    private func restart(as client: ConsoleContext) async throws(ConsoleError) {
        let node = try GroupPages(client: client).coordinator(of: group.summary.id)
        let request = AlterShareGroupOffsetsRequest(
            group: group.summary.id,
            starts: steps.newOffsets
        )
        let response = try await client.send(request, version: 0, to: node)
        try ConsoleError.check(response.errorCode, response.errorMessage)
        for partition in response.responses.flatMap(\.partitions) {
            try ConsoleError.check(partition.errorCode, partition.errorMessage)
        }
    }
}
