import KafkaProtocol

/// Whether every partition keeps taking `acks=all` writes while one node is stopped, and the node can
/// come back.
enum RestartVerdict: Equatable {
    case safe
    /// These partitions depend on the node until their other replicas are in sync.
    case notYet([TopicPartition])
    /// These partitions always depend on each of their replicas, so waiting does not help.
    case interrupts([TopicPartition])
    /// The node would not start, or not reach the others, for this reason.
    case cannotReturn(String)

    struct Partition {
        let id: TopicPartition
        let replicas: [Int32]
        let inSync: [Int32]
        var minInSync = 1

        var required: Int { max(replicas.count / 2 + 1, min(minInSync, replicas.count)) }
    }

    init(node: Int32, partitions: [Partition]) {
        let dependent = partitions.filter { partition in
            partition.inSync.contains(node) && partition.inSync.count <= partition.required
        }
        let lagging = dependent.filter { $0.replicas.count > $0.required }
        if !lagging.isEmpty {
            self = .notYet(lagging.map(\.id))
        } else {
            self = dependent.isEmpty ? .safe : .interrupts(dependent.map(\.id))
        }
    }

    /// Why the restart is not safe.
    var reason: String? {
        switch self {
        case .safe: nil
        case .notYet(let ids): "too few other replicas are in sync for \(abridged(ids))"
        case .interrupts(let ids): "every replica is needed for \(abridged(ids))"
        case .cannotReturn(let reason): "it fails the checks of a start: \(reason)"
        }
    }

    var remedy: String? {
        switch self {
        case .safe: nil
        case .notYet: "wait for the other replicas; see `chronik cluster health`"
        case .interrupts:
            "give them three replicas and a lower min.insync.replicas, or accept the interruption"
        case .cannotReturn: "correct that while the node still runs, and ask again"
        }
    }
}
