import Bytes
import KafkaProtocol
import Platform

extension HistoryEvent {
    /// The event as one line of `docs/internals/history-format.md`, without its end.
    package var line: String {
        var members: [(name: String, value: JSONValue)] = [("time", .integer(time))]
        let (name, fields) = Self.fields(of: what)
        members.append(("op", .string(name)))
        return JSONValue.object(members + fields).text
    }

    private typealias Members = [(name: String, value: JSONValue)]

    private static func members(_ partition: TopicPartition) -> Members {
        [("topic", .string(partition.topic)), ("partition", .integer(partition.partition))]
    }

    private static func fields(of what: What) -> (String, Members) {
        switch what {
        case .producer, .sends, .sent, .durable: producing(what)
        case .assign, .poll, .finished: reading(what)
        case .commit, .committed, .asksCommitted: committing(what)
        case .transaction(let event): transacting(event)
        default: serving(what)
        }
    }

    private static func transacting(_ event: TransactionEvent) -> (String, Members) {
        switch event {
        case .topic(let topic): return ("transactional", [("topic", .string(topic))])
        case .initialize(let phase, let process, let id):
            return (
                "init_transactions",
                [
                    ("event", .string(phase.rawValue)), ("process", .string(process)),
                    ("transactional_id", .string(id)),
                ]
            )
        case .begin(let process): return ("begin_transaction", [("process", .string(process))])
        case .offsets(let process, let group, let partition, let consumed):
            let range: Members = [
                ("from", .integer(consumed.lowerBound)), ("offset", .integer(consumed.upperBound)),
            ]
            return (
                "send_offsets",
                [("process", .string(process)), ("group", .string(group))] + members(partition)
                    + range
            )
        case .commit(let phase, let process):
            return (
                "commit_transaction",
                [("event", .string(phase.rawValue)), ("process", .string(process))]
            )
        }
    }

    private static func producing(_ what: What) -> (String, Members) {
        switch what {
        case .producer(let process, let acks, let isIdempotent, let isOrdered):
            return (
                "producer",
                [
                    ("process", .string(process)), ("acks", .string(acks.rawValue)),
                    ("idempotent", .bool(isIdempotent)), ("ordered", .bool(isOrdered)),
                ]
            )
        case .sends(let process, let id, let topic, let partition, let key, let value):
            return (
                "produce",
                [
                    ("event", .string("invoke")), ("process", .string(process)),
                    ("id", .integer(id)), ("topic", .string(topic)),
                    ("partition", .optional(partition)), ("key", .optional(key)),
                    ("value", .optional(value)),
                ]
            )
        case .sent(let phase, let process, let id, let partition, let offset):
            let outcome: Members =
                phase == .ok
                ? [("partition", .integer(partition)), ("offset", .integer(offset))] : []
            return (
                "produce",
                [
                    ("event", .string(phase.rawValue)), ("process", .string(process)),
                    ("id", .integer(id)),
                ] + outcome
            )
        case .durable(let process, let id, let nodes, let replicas):
            return (
                "durable",
                [
                    ("process", .string(process)), ("id", .integer(id)),
                    ("nodes", .integer(nodes)), ("replicas", .integer(replicas)),
                ]
            )
        default: preconditionFailure("no event of a producer")
        }
    }

    private static func reading(_ what: What) -> (String, Members) {
        switch what {
        case .assign(let process, let partition, let offset):
            return (
                "assign",
                [("process", .string(process))] + members(partition) + [
                    ("offset", .integer(offset))
                ]
            )
        case .poll(let process, let partition, let entries):
            let records = entries.map {
                JSONValue.array([.integer($0.offset), .optional($0.key), .optional($0.value)])
            }
            return (
                "poll",
                [("process", .string(process))] + members(partition) + [
                    ("records", .array(records))
                ]
            )
        case .finished(let process, let partition):
            return ("finished", [("process", .string(process))] + members(partition))
        default: preconditionFailure("no event of a consumer")
        }
    }

    private static func committing(_ what: What) -> (String, Members) {
        switch what {
        case .commit(let phase, let process, let group, let partition, let offset):
            return (
                "commit",
                [
                    ("event", .string(phase.rawValue)), ("process", .string(process)),
                    ("group", .string(group)),
                ] + members(partition) + [("offset", .integer(offset))]
            )
        case .committed(let process, let group, let partition, let offset):
            return (
                "committed",
                [("process", .string(process)), ("group", .string(group))] + members(partition)
                    + [("offset", .integer(offset))]
            )
        case .asksCommitted(let process, let group):
            return (
                "asks_committed", [("process", .string(process)), ("group", .string(group))]
            )
        default: preconditionFailure("no event of a group")
        }
    }

    private static func serving(_ what: What) -> (String, Members) {
        switch what {
        case .watermark(let process, let node, let incarnation, let partition, let low, let high):
            return (
                "watermark",
                [
                    ("process", .string(process)), ("node", .integer(node)),
                    ("incarnation", .integer(incarnation)),
                ] + members(partition) + [("low", .optional(low)), ("high", .optional(high))]
            )
        case .leader(let node, let partition, let epoch):
            return (
                "leader",
                [("node", .integer(node))] + members(partition) + [("epoch", .integer(epoch))]
            )
        case .createTopic(let phase, let topic, let partitions):
            return (
                "create_topic",
                [
                    ("event", .string(phase.rawValue)), ("topic", .string(topic)),
                    ("partitions", .integer(partitions)),
                ]
            )
        case .deleteTopic(let topic): return ("delete_topic", [("topic", .string(topic))])
        case .compacted(let topic, let delays):
            return (
                "compacted",
                [
                    ("topic", .string(topic)), ("min_lag_ms", .integer(delays.minLag)),
                    ("delete_retention_ms", .integer(delays.deleteRetention)),
                ]
            )
        case .cleaned(let partition, let offset):
            return ("cleaned", members(partition) + [("offset", .integer(offset))])
        case .cacheLoss(let partition, let offsets, let since):
            let range: Members = [
                ("from", .integer(offsets.lowerBound)), ("offset", .integer(offsets.upperBound)),
            ]
            return ("cache_loss", members(partition) + range + [("since", .integer(since))])
        case .topics(let topics):
            return (
                "topics",
                [("topics", .object(topics.map { ($0.name, .integer($0.partitions)) }))]
            )
        case .fault(let fault): return ("fault", [("fault", .string(fault))])
        case .replica(let node, let partition, let low, let high, let batches):
            let encoded = batches.map { JSONValue.string(Base64.standard.encode($0.array)) }
            return (
                "replica",
                [("node", .integer(node))] + members(partition) + [
                    ("low", .integer(low)), ("high", .integer(high)), ("batches", .array(encoded)),
                ]
            )
        default: preconditionFailure("no event of a node")
        }
    }
}
