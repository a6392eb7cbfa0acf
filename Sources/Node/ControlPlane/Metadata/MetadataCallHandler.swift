import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Raft
import RaftRuntime
import Synchronization

/// What other nodes ask of the metadata's leader.
package final class MetadataCallHandler: NodeCallHandler {
    package static let operations: [NodeOperation] = [
        .introduce, .forwardWrite, .queryMetadata, .describeQuorum,
    ]

    private let metadata: MetadataService
    private weak let network: ClusterNetwork?
    /// Whether this node starts without a log of the metadata.
    private let isNew: Bool
    /// The data directories of nodes that started without a log, since they are heard here.
    private let newDirectories = Mutex<[Int32: KafkaUUID]>([:])

    package init(_ metadata: MetadataService, network: ClusterNetwork, isNew: Bool) {
        self.metadata = metadata
        self.network = network
        self.isNew = isNew
    }

    package func serve(_ call: NodeCall) async -> ByteSlice? { await serve(call, in: metadata) }

    private func serve(_ call: NodeCall, in metadata: isolated MetadataService) async -> ByteSlice?
    {
        let (node, payload) = (call.sender, call.payload)
        switch call.operation {
        case .introduce:
            var reader = ByteReader(payload)
            guard let directoryID = try? reader.readUUID() else { return nil }
            if network?.hasRestarted(node) == false {
                newDirectories.withLock { $0[node] = $0[node] ?? directoryID }
            }
            return await introduction(to: node, directoryID, in: metadata)?.encoded()
        case .forwardWrite:
            guard let (client, request) = try? ForwardedClient.split(payload),
                let command = try? MetadataCommand(decoding: request)
            else {
                return MetadataAttempt.refused(
                    .init(.invalidRequest, "the command cannot be read; are all nodes upgraded?")
                ).encoded()
            }
            if let client, metadata.isLeading {
                metadata.notifyApplied()
                let permissions = metadata.authorizer.permissions(of: client)
                if let refusal = command.refusal(by: permissions, in: metadata.pipeline.decided) {
                    return MetadataAttempt.refused(refusal).encoded()
                }
            }
            let attempt = await metadata.decide(command)
            // A refused node may never be sent the log, so it must not wait for a position in it.
            if case .registerBroker = command.request,
                case .responded(.refused(let outcome), _) = attempt
            {
                return MetadataAttempt.refused(MetadataError(outcome)).encoded()
            }
            return attempt.encoded()
        case .queryMetadata:
            do {
                try await metadata.confirmLeading()
                return MetadataAttempt.responded(.outcomes([]), position: metadata.appliedEnd)
                    .encoded()
            } catch {
                return MetadataAttempt.notLeading(error).encoded()
            }
        case .describeQuorum:
            return await QuorumDescription.confirmed(in: metadata)?.encoded() ?? ByteSlice()
        default: return nil
        }
    }

    /// What a node is told that has no log of the metadata; `nil` if that is not known now.
    private func introduction(
        to node: Int32,
        _ directoryID: KafkaUUID,
        in metadata: isolated MetadataService
    ) async -> Introduction? {
        // A node without a log has promised nothing before its group is started.
        guard let partition = metadata.partition else { return isNew ? Introduction() : nil }
        // One that began in this life, or has acknowledged nothing yet, knows of no promise if it has
        // heard the asking node with this directory alone. It may wait for that node's voice, so
        // without a leader it must not wait to answer.
        let isEmpty = isNew || partition.replica.walStorage?.isAsFounded == true
        if isEmpty, newDirectories.withLock({ $0[node] }) == directoryID, metadata.leader == nil,
            metadata.pipeline.committed.brokers.isEmpty
        {
            return Introduction(term: partition.replica.info.term)
        }
        guard let image = try? await metadata.linearizableImage() else { return nil }
        return introduction(to: image.broker(node), node, in: partition.replica.info)
    }

    /// `nil` while it is a member yet whose disk was given up: it is about to be taken out.
    private func introduction(
        to broker: MetadataImage.Broker?,
        _ node: Int32,
        in group: PartitionReplica.Info
    ) -> Introduction? {
        if let broker, !broker.mayBeReplaced {
            let directoryID = broker.registration.directoryID
            return Introduction(directory: directoryID, term: group.term, end: group.commit)
        }
        if GroupMembers(group.membership).contains(node) {
            return broker == nil ? Introduction(term: group.term) : nil
        }
        return Introduction(term: group.term, end: group.commit)
    }
}
