/// Tagged fields of our own, far above those that Kafka assigns; other brokers ignore them.
package enum PrivateTag {
    /// Empty in a DescribeCluster request.
    ///
    /// The response then has a JSON object under the same tag:
    /// `cluster_uuid`, the `raft_addresses` of all nodes, and the responding node's `admin_url`.
    package static let nodeDetails: UInt32 = 9_644
    /// In a DescribeCluster request: the topics of a cut-over, with commas between them.
    ///
    /// The response then has a JSON object under the same tag: whether the responding node has
    /// `writers_stopped` for those topics, and the names of the cluster's `links`.
    package static let cutOver: UInt32 = 10_001
    /// In a DescribeUserScramCredentials request and its response: see `UserKeys`.
    package static let userKeys: UInt32 = 10_050
    /// Empty in an OffsetFetch request from version 8 on.
    ///
    /// Each offset of the response then has its commit time under the same tag, in milliseconds
    /// since 1970, as an i64.
    package static let commitTime: UInt32 = 10_090
    /// Empty in a DescribeProducers request.
    ///
    /// Each producer with an open transaction then has the time of its last write under the same
    /// tag, by the replica's clock, in milliseconds since 1970, as an i64.
    package static let writeTime: UInt32 = 10_124
}
