import KafkaProtocol

/// The records that producers sent, and their outcomes.
struct ProduceLedger {
    struct Producer {
        var acks = HistoryEvent.Acks.all
        var isIdempotent = false
        var isOrdered = false
    }

    struct Produce {
        let process: String
        let id: Int
        let topic: String
        let key: String?
        let value: String?
        let sentAt: Int64
        var partition: Int32?
        var outcome = HistoryEvent.Phase.unknown
        var offset: Int64?

        var topicPartition: TopicPartition? {
            partition.map { TopicPartition(topic: topic, partition: $0) }
        }

        var name: String { "\(process):\(id)" }
    }

    private struct Name: Hashable {
        let process: String
        let id: Int
    }

    private(set) var producers: [String: Producer] = [:]
    /// In the order they were sent.
    private(set) var produces: [Produce] = []
    private var byName: [Name: Int] = [:]
    private var byLabel: [String: Int] = [:]
    private(set) var topics: Set<String> = []
    private let compacted: Set<String>

    init(compacted: Set<String>) { self.compacted = compacted }

    func producer(_ process: String) -> Producer { producers[process] ?? Producer() }

    /// The label that is unique per record: the key, or in a compacted topic the value.
    func label(in topic: String, key: String?, value: String?) -> String? {
        compacted.contains(topic) ? value : key
    }

    subscript(label: String) -> Produce? { byLabel[label].map { produces[$0] } }

    /// The offset at which a record must be, if its acknowledgement guarantees one.
    func acknowledgedOffset(of produce: Produce, hasFaults: Bool) -> Int64? {
        let acks = producer(produce.process).acks
        guard produce.outcome == .ok, acks == .all || (acks == .leader && !hasFaults),
            let offset = produce.offset, offset >= 0
        else { return nil }
        return offset
    }

    func produce(_ process: String, _ id: Int) -> Produce? {
        byName[Name(process: process, id: id)].map { produces[$0] }
    }

    /// Applies an event, and returns what is malformed about it.
    mutating func take(_ event: HistoryEvent) -> String? {
        switch event.what {
        case .producer(let process, let acks, let isIdempotent, let isOrdered):
            producers[process] = Producer(
                acks: acks,
                isIdempotent: isIdempotent,
                isOrdered: isOrdered
            )
        case .sends(let process, let id, let topic, let partition, let key, let value):
            let name = Name(process: process, id: id)
            let label = label(in: topic, key: key, value: value)
            guard byName[name] == nil, label.map({ byLabel[$0] == nil }) ?? true else {
                return "\(process):\(id) is there twice"
            }
            byName[name] = produces.count
            if let label { byLabel[label] = produces.count }
            topics.insert(topic)
            produces.append(
                Produce(
                    process: process,
                    id: id,
                    topic: topic,
                    key: key,
                    value: value,
                    sentAt: event.time,
                    partition: partition
                )
            )
        case .sent(let outcome, let process, let id, let partition, let offset):
            guard let index = byName[Name(process: process, id: id)] else {
                return "\(process):\(id) ended without having begun"
            }
            produces[index].outcome = outcome
            if outcome == .ok {
                produces[index].partition = partition
                produces[index].offset = offset
            }
        default: break
        }
        return nil
    }
}
