import KafkaProtocol

/// What a controller decides: records to commit, and what to answer once they are.
package struct Decision<Value> {
    package var records: [MetadataRecord]
    package var result: Value

    package init(records: [MetadataRecord], result: Value) {
        self.records = records
        self.result = result
    }
}

extension Decision: Sendable where Value: Sendable {}

/// Decides what requests change in the cluster's metadata.
///
/// Only decides: a decision counts once its records are committed and replayed into the committed
/// image. Until then `decided` shows what earlier, still uncommitted decisions have laid down, so
/// that two requests under way cannot both create a topic.
package struct MetadataController: Sendable {
    /// Settings a controller needs beside the metadata itself.
    package struct Settings: Sendable {
        package var nodeID: Int32
        /// That of the cluster's nodes; empty where none is checked.
        package var clusterID: String
        /// What the cluster gets if this node leads when it is to get one.
        package var proposedIdentity: ClusterIdentity?
        package var defaultPartitions: Int32
        package var defaultReplicationFactor: Int16
        package var maxPartitions: Int
        /// Broker-wide values that are set in the broker's own configuration.
        package var brokerConfigs: [String: String]
        package var hasObjectStore: Bool

        package init(
            nodeID: Int32,
            clusterID: String = "",
            proposedIdentity: ClusterIdentity? = nil,
            defaultPartitions: Int32 = 1,
            defaultReplicationFactor: Int16 = 1,
            maxPartitions: Int = 100_000,
            brokerConfigs: [String: String] = [:],
            hasObjectStore: Bool = false
        ) {
            self.nodeID = nodeID
            self.clusterID = clusterID
            self.proposedIdentity = proposedIdentity
            self.defaultPartitions = defaultPartitions
            self.defaultReplicationFactor = defaultReplicationFactor
            self.maxPartitions = maxPartitions
            self.brokerConfigs = brokerConfigs
            self.hasObjectStore = hasObjectStore
        }
    }

    /// Who asks for the next decision, and when; an ``UndoAct`` records both.
    struct Origin: Sendable {
        var principal: String?
        var host: String?
        /// Milliseconds since 1970.
        var time: Int64 = 0
    }

    var origin = Origin()
    package let settings: Settings
    package private(set) var decided: MetadataImage

    package init(settings: Settings, committed: MetadataImage) {
        self.settings = settings
        decided = committed
    }

    /// Forgets decisions that did not come to be committed.
    package mutating func reset(to committed: MetadataImage) { decided = committed }

    mutating func decide<Value>(
        _ records: [MetadataRecord],
        _ result: Value
    ) -> Decision<Value> {
        for record in records { decided.replay(record) }
        return Decision(records: records, result: result)
    }
}

/// Why a metadata request changes nothing.
package struct MetadataError: Error, Equatable {
    package let code: ErrorCode
    package let message: String

    package init(_ code: ErrorCode, _ message: String) {
        self.code = code
        self.message = message
    }
}
