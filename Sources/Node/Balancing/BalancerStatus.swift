import Bytes
import ClusterMetadata
import JSONParsing
import KafkaProtocol
import NodeCore
import Platform
import ReplicaPlanning

/// What the balancer is doing and why, as the admin port and the console show it.
package struct BalancerStatus: Sendable {
    /// A move with its partition, which may have been deleted since.
    struct Entry: Sendable {
        /// For a topic that is kept for undo, the name that it had.
        let topic: String
        let isKept: Bool
        let partition: Int32
        let move: BalancerMove
        let bytes: Int64?
        var startedAt: WallTime?

        init?(_ move: BalancerMove, of group: UInt64, in survey: ClusterSurvey) {
            guard let key = survey.image.topics.groups[group] else { return nil }
            let original = survey.image.partition(key)?.assignment.original ?? []
            let move =
                move.isAdopted
                ? BalancerMove(
                    reason: move.reason,
                    from: original,
                    to: move.to,
                    produceRate: move.produceRate
                ) : move
            let kept = survey.image.storedTopic(key.topic).flatMap { $0.isKept ? $0 : nil }
            topic = kept.flatMap(survey.image.undo.act(keeping:))?.topic ?? key.topic
            (isKept, partition, self.move) = (kept != nil, key.index, move)
            let copies = Int64(move.to.count { !move.from.contains($0) })
            bytes = survey.usage.sizes[group].map { $0 * copies }
        }

        fileprivate var json: JSONValue {
            let members: [(name: String, value: JSONValue)] = [
                ("topic", .string(topic)), ("partition", .integer(partition)),
                ("from", .array(move.from.map { .integer($0.rawValue) })),
                ("to", .array(move.to.map { .integer($0.rawValue) })),
                ("reason", .string("\(move.reason)")), ("bytes", .optional(bytes)),
                ("kept", .bool(isKept)),
            ]
            return .object(
                members + (startedAt.map { [("started_ms", .integer($0.rawValue))] } ?? [])
            )
        }
    }

    private static let maxPinnedTopics = 1_000

    /// Nodes pass it on as JSON, so a later release can add fields.
    static let layout = Layout<String>.lossyText.map(
        { (try? JSONReader.parse($0[...])).map(Self.init) },
        encoding: { (status: Self) in status.document.text },
        else: { .invalidLength(Int64($0.utf8.count)) }
    )

    private let document: JSONValue

    private init(document: JSONValue) { self.document = document }

    init(_ round: BalancerRound, _ activity: BalancerActivity, recent: [Entry], at time: WallTime) {
        let (survey, image) = (round.survey, round.survey.image)
        let moves = image.balancer.moves.sorted { $0.key < $1.key }
            .compactMap { Entry($0.value, of: $0.key, in: survey) }
        let pinned = image.sortedTopics.filter { image.balancer.isPinned($0.id) }
        document = .object([
            "state": .string(activity.state.rawValue), "reason": .string(activity.reason),
            "checked_ms": .integer(time.rawValue), "moves": .array(moves.map(\.json)),
            "recent": .array(recent.reversed().map(\.json)), "nodes": .array(Self.nodes(round)),
            "pinned_topics": .array(pinned.prefix(Self.maxPinnedTopics).map { .string($0.name) }),
        ])
    }

    private static func nodes(_ round: BalancerRound) -> [JSONValue] {
        let (survey, forecast, figures) = (
            round.survey, HealingForecast(round), NodeFigures(round.survey)
        )
        return survey.image.brokers.map { broker in
            let (report, healing) = (survey.reports[broker.id], forecast.nodes[broker.id])
            let (bytes, traffic) = (figures.bytes[broker.id], figures.traffic[broker.id])
            return .object([
                "id": .integer(broker.id.rawValue), "rack": .optional(broker.rack),
                "state": .string(survey.usage.state(of: broker).rawValue),
                "excluded": .optional(exclusion(of: broker.id, in: survey)),
                "replicas": .integer(survey.image.topics.loads[broker.id]?.replicas ?? 0),
                "bytes": .optional(bytes), "bytes_per_second": .optional(traffic),
                "disk_used_bytes": .optional(report?.disk?.used),
                "disk_total_bytes": .optional(report?.disk?.total),
                "can_heal": healing.map { .bool($0.obstacle == nil) } ?? .null,
                "heal_seconds": .optional(healing?.obstacle == nil ? healing?.seconds : nil),
                "heal_obstacle": .optional(healing?.obstacle),
            ])
        }
    }

    /// Why the node gets no replicas, if its state does not say so.
    private static func exclusion(of node: NodeID, in survey: ClusterSurvey) -> String? {
        if survey.usage.failedDisks.contains(node) { return "disk_failed" }
        return survey.image.entityConfigs.isCordoned(node)
            ? "cordoned" : survey.emptied.contains(node) ? "emptied" : nil
    }

    /// Leaves out the topics that the caller may not describe; no sentence names a topic.
    package func json(isVisible: (_ topic: String) -> Bool) -> JSONValue {
        .object(
            (document.members ?? []).map { name, value in
                guard let items = value.arrayValue else { return (name, value) }
                let visible = items.filter {
                    ($0["topic"] ?? $0).stringValue.map(isVisible) ?? true
                }
                return (name, .array(visible))
            }
        )
    }
}
