import Bytes
import KafkaProtocol
import KafkaWire

/// How far a broker is on its way out of the cluster; the numbers are stored.
///
///     active  <->  draining  ->  leaving  ->  removed
package enum BrokerStatus: UInt8, Sendable {
    case active
    /// It gets no new replica, and hands its leaderships over.
    case draining
    /// It has no replica; the metadata leader takes its vote and then its registration.
    case leaving

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        let raw: UInt8 = try reader.read()
        guard let status = Self(rawValue: raw) else { throw .unsupportedVersion(Int16(raw)) }
        self = status
    }
}

/// A data directory that must never take part again.
package struct RemovedNode: Sendable, Equatable {
    /// So many are remembered; the oldest is forgotten first.
    package static let limit = 1_000

    /// -1 if the node goes on under another directory id, and so keeps its configured address.
    package let id: Int32
    package let directoryID: KafkaUUID

    package init(id: Int32, directoryID: KafkaUUID) {
        self.id = id
        self.directoryID = directoryID
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        id = try reader.read()
        directoryID = try reader.readUUID()
    }

    package func write(to writer: inout ByteWriter) {
        writer.write(id)
        writer.write(directoryID)
    }
}

/// Draining and removing brokers.
extension MetadataController {
    package mutating func setStatus(
        of id: Int32,
        to status: BrokerStatus
    ) throws(MetadataError) -> Decision<Void> {
        let known = try registered(id)
        if known.status == status { return Decision(records: [], result: ()) }
        try decided.checkCanDrain()
        guard known.status != .leaving else {
            throw .init(.invalidRequest, "node \(id) is being removed, which cannot be undone")
        }
        let others = decided.brokers.filter { $0.id != id }
        switch status {
        case .active: break
        case .draining:
            guard others.contains(where: { $0.status == .active }) else {
                throw .init(.invalidRequest, "node \(id) is the last that is not draining")
            }
        case .leaving:
            guard known.status == .draining else {
                throw .init(.invalidRequest, "node \(id) is alive; drain it before it is removed")
            }
            try decided.checkWithoutReplicas(id)
            let voters = others.filter { $0.status != .leaving && !$0.mayBeReplaced }
            guard voters.count(where: \.isUsable) > voters.count / 2 else {
                throw .init(
                    .invalidRequest,
                    "without node \(id), no majority of the nodes \(voters.map(\.id)) is up; start"
                        + " or remove those that are down first"
                )
            }
        }
        return decide([.brokerStatus(id: id, status)], ())
    }

    /// Unregisters the brokers that are leaving and have no part in the metadata's group any more.
    package mutating func finishRemovals(members: GroupMembers) -> Decision<Void> {
        let gone = decided.brokers.filter { $0.status == .leaving && !members.contains($0.id) }
        return decide(gone.flatMap(decided.removal), ())
    }

    /// Throws if one of the brokers must not get a new replica.
    func checkNotDraining(_ replicas: [Int32]) throws(MetadataError) {
        guard let id = replicas.first(where: { decided.broker($0)?.isDraining == true }) else {
            return
        }
        throw .init(
            .invalidReplicaAssignment,
            "broker \(id) is draining and takes no new replica; name another, or undrain it"
        )
    }
}

extension MetadataImage {
    package func checkCanDrain() throws(MetadataError) {
        guard featureLevel < .level2 else { return }
        throw .init(
            .invalidRequest,
            "draining needs feature level 2; upgrade every node, and unset feature.level.max"
        )
    }

    func removal(of broker: Broker) -> [MetadataRecord] {
        let removed = RemovedNode(id: broker.id, directoryID: broker.registration.directoryID)
        return [.removeBroker(id: broker.id, epoch: broker.epoch)]
            + (featureLevel >= .level2 ? [.removedNode(removed)] : [])
    }
}
