import ClusterMetadata
import KafkaProtocol
import KafkaWire
import NodeCore
import Security
import Synchronization

/// Submits a command to the metadata leader.
package protocol MetadataWriter: AnyObject, Sendable {
    func write(
        _ command: MetadataCommand,
        for client: ClientIdentity?
    ) async throws(MetadataError) -> MetadataResult
}

/// Has the group coordinators save the positions in records that are about to be hidden.
package protocol PositionSaving: AnyObject, Sendable {
    func save(
        in topicID: KafkaUUID,
        partition: Int32,
        below offset: Offset,
        for act: Int64
    ) async -> Bool
}

/// Obtains the act under which a node hides records instead of deleting them.
package final class DeletionActs: Sendable {
    private struct Connection {
        weak var metadata: (any MetadataWriter)?
        weak var positions: (any PositionSaving)?
    }

    private let nodeID: NodeID
    private let published: PublishedImage
    private let connection = Mutex(Connection())

    init(nodeID: NodeID, published: PublishedImage) {
        self.nodeID = nodeID
        self.published = published
    }

    package func connect(_ metadata: any MetadataWriter) {
        connection.withLock { $0.metadata = metadata }
    }

    package func connect(positions: any PositionSaving) {
        connection.withLock { $0.positions = positions }
    }

    /// Must precede the hiding of records, after which a group may jump and commit at once.
    ///
    /// - Returns: False if the records must stay visible for now.
    package func savePositions(
        in topicID: KafkaUUID,
        partition: Int32,
        below offset: Offset,
        for act: Int64
    ) async -> Bool {
        guard act != 0 else { return true }
        guard let positions = connection.withLock({ $0.positions }) else {
            return published.read { $0.featureLevel < .level5 }
        }
        return await positions.save(in: topicID, partition: partition, below: offset, for: act)
    }

    /// Creates an act or joins an existing one; returns 0 if the records need not be kept.
    ///
    /// The metadata leader decides whether undo is off, because this node's image may be outdated.
    package func act(
        for topicID: KafkaUUID,
        isMirror: Bool,
        client: ClientIdentity? = nil
    ) async throws(MetadataError) -> Int64 {
        guard published.read({ $0.featureLevel }) >= .level4 else { return 0 }
        let command = MetadataCommand(
            .undo(.deleteRecords(topicID: topicID, node: nodeID, isMirror: isMirror))
        )
        let metadata = connection.withLock { $0.metadata }
        guard case .act(let id) = try await metadata?.write(command, for: client) else {
            throw MetadataError(.requestTimedOut, "the metadata cannot be written")
        }
        return id
    }
}
