import KafkaProtocol

/// The transactions of a history, as their producers saw them; times are indexes of events.
struct TransactionLedger {
    struct Consumption {
        let group: String
        let topicPartition: TopicPartition
        let offsets: Range<Int64>
    }

    struct Transaction {
        let name: String
        let process: String
        let beganAt: Int
        var consumed: [Consumption] = []
        var commitInvokedAt: Int?
        var commitAcknowledgedAt: Int?
        /// `fail` until its commit is invoked.
        var response = HistoryEvent.Phase.fail
    }

    private struct RecordID: Hashable {
        let process: String
        let id: Int
    }

    private(set) var topics: Set<String> = []
    private(set) var transactions: [Transaction] = []
    private var current: [String: Int] = [:]
    private var owners: [RecordID: Int] = [:]

    /// The index of the transaction that a record was sent in.
    func transaction(of produce: ProduceLedger.Produce) -> Int? {
        owners[RecordID(process: produce.process, id: produce.id)]
    }

    /// Takes in an event, and returns what is malformed about it.
    mutating func take(_ event: HistoryEvent, at now: Int) -> String? {
        switch event.what {
        case .sends(let process, let id, _, _, _, _):
            owners[RecordID(process: process, id: id)] = current[process]
        case .transaction(.topic(let topic)): topics.insert(topic)
        case .transaction(.begin(let process)):
            current[process] = transactions.count
            let name = "transaction \(transactions.count) of \(process)"
            transactions.append(Transaction(name: name, process: process, beganAt: now))
        case .transaction(.offsets(let process, let group, let partition, let offsets)):
            guard let index = current[process] else { return "\(process) began no transaction" }
            transactions[index].consumed.append(
                Consumption(group: group, topicPartition: partition, offsets: offsets)
            )
        case .transaction(.commit(let phase, let process)):
            guard let index = current[process] else { return "\(process) began no transaction" }
            if phase == .invoke {
                transactions[index].commitInvokedAt = transactions[index].commitInvokedAt ?? now
            } else if transactions[index].commitInvokedAt == nil {
                return "the commit of \(transactions[index].name) ended without having begun"
            }
            if phase == .ok { transactions[index].commitAcknowledgedAt = now }
            transactions[index].response = phase == .invoke ? .unknown : phase
        default: break
        }
        return nil
    }
}
