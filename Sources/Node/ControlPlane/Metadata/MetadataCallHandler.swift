import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Raft
import RaftRuntime
import Security
import Synchronization

/// Handles the calls that other nodes make to the metadata leader.
package final class MetadataCallHandler: NodeCallHandler {
    static let introductionCall = NodeCall(
        .introduce,
        request: KafkaUUID.layout.ignoringTrailingBytes,
        response: Introduction.layout
    )
    /// The request is a ``MetadataCommand``, which a ``ForwardedClient`` may precede.
    static let writeCall = NodeCall(.forwardWrite, request: .rest, response: MetadataAttempt.layout)
    static let positionCall = NodeCall(
        .queryMetadata,
        request: .nothing,
        response: MetadataAttempt.layout
    )
    /// The response is a ``QuorumDescription``, or empty if the node does not lead.
    static let quorumCall = NodeCall(.describeQuorum, request: .nothing, response: .rest)

    private let metadata: MetadataService
    private weak let network: ClusterNetwork?
    /// Whether this node starts without a log of the metadata.
    private let isNew: Bool
    /// The data directories of nodes that started without a log, as seen by this process.
    private let newDirectories = Mutex<[NodeID: KafkaUUID]>([:])

    package init(_ metadata: MetadataService, network: ClusterNetwork, isNew: Bool) {
        self.metadata = metadata
        self.network = network
        self.isNew = isNew
    }

    package var routes: [any NodeCallRoute] {
        [
            Self.introductionCall.route { [self] directoryID, sender in
                await introduce(sender, with: directoryID, in: metadata)
            },
            Self.writeCall.route { [self] payload, _ in await write(payload, in: metadata) },
            Self.positionCall.route { [self] _, _ in await position(in: metadata) },
            Self.quorumCall.route { [self] _, _ in await quorum(in: metadata) },
        ]
    }

    private func introduce(
        _ node: NodeID,
        with directoryID: KafkaUUID,
        in metadata: isolated MetadataService
    ) async -> Introduction? {
        if network?.hasRestarted(node) == false {
            newDirectories.withLock { $0[node] = $0[node] ?? directoryID }
        }
        return await introduction(to: node, directoryID, in: metadata)
    }

    private func write(
        _ payload: ByteSlice,
        in metadata: isolated MetadataService
    ) async -> MetadataAttempt {
        guard let (client, request) = try? ForwardedClient.split(payload),
            var command = try? MetadataCommand(decoding: request)
        else {
            return .refused(
                .init(.invalidRequest, "the command cannot be read; are all nodes upgraded?")
            )
        }
        command.groups = client?.identity.groups ?? []
        if let client, metadata.isLeading {
            metadata.notifyApplied()
            let permissions = metadata.authorizer.permissions(of: client)
            if let refusal = command.refusal(by: permissions, in: metadata.pipeline.decided) {
                return .refused(refusal)
            }
        }
        let attempt = await metadata.decide(command)
        // A refused node may never be sent the log, so it must not wait for a position in it.
        if case .registerBroker = command.request,
            case .responded(.refused(let outcome), _) = attempt
        {
            return .refused(MetadataError(outcome))
        }
        return attempt
    }

    private func position(in metadata: isolated MetadataService) async -> MetadataAttempt {
        let noOutcomes = MetadataResult.outcomes([])
        do {
            try await metadata.confirmLeading()
            return .responded(noOutcomes, position: metadata.appliedEnd)
        } catch {
            return .notLeading(error)
        }
    }

    private func quorum(in metadata: isolated MetadataService) async -> ByteSlice {
        let notLeading = ByteSlice()
        return await QuorumDescription.confirmed(in: metadata)?.encoded() ?? notLeading
    }

    /// Returns the response to a node without a metadata log; `nil` if it cannot be determined yet.
    private func introduction(
        to node: NodeID,
        _ directoryID: KafkaUUID,
        in metadata: isolated MetadataService
    ) async -> Introduction? {
        // A node without a log has given no vote or acknowledgement before its group is started.
        guard let partition = metadata.partition else { return isNew ? Introduction() : nil }
        // A replica that was created in this incarnation, or has acknowledged nothing yet, knows of
        // no earlier vote or acknowledgement if it has seen the caller only with this directory. An
        // election may need the caller's vote, so it must respond without waiting for a leader.
        let isEmpty = isNew || partition.replica.walStorage?.isAsBootstrapped == true
        if isEmpty, newDirectories.withLock({ $0[node] }) == directoryID, metadata.leader == nil,
            metadata.pipeline.committed.brokers.isEmpty
        {
            return Introduction(term: partition.replica.info.term)
        }
        guard let image = try? await metadata.linearizableImage() else { return nil }
        return introduction(to: image.broker(node), node, in: partition.replica.info)
    }

    /// Returns `nil` while a node whose disk was given up is still a member; it is about to be
    /// removed.
    private func introduction(
        to broker: MetadataImage.Broker?,
        _ node: NodeID,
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
