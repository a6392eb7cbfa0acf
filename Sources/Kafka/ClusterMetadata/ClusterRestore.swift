import Bytes
import KafkaProtocol
import Platform

/// The recovery point that a cluster was restored from, and the progress of the restore.
package struct ClusterRestore: Sendable, Equatable, BinaryCodable {
    package enum Stage: UInt8, Sendable, Comparable, BinaryCodable {
        /// Configurations and topics are being committed; clients cannot change them.
        case metadata
        /// The leaders of the restored partitions commit their state from the recovery point.
        case partitions
        /// Nothing depends on the point any more.
        case done

        package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    package let point: String
    /// The terms of restored partitions start above this epoch.
    package let epoch: LeaderEpoch
    /// Lower producer ids are those of earlier clusters.
    package let firstProducerID: Int64
    package internal(set) var stage = Stage.metadata
    /// The Raft groups below this id are restored partitions, except for the metadata group.
    package internal(set) var endGroupID: UInt64 = 1

    package init(point: String, epoch: LeaderEpoch, firstProducerID: Int64) {
        self.point = point
        self.epoch = epoch
        self.firstProducerID = firstProducerID
    }

    package func includes(group: UInt64) -> Bool { group > 0 && group < endGroupID }

    package static let layout = Layout(Self.init, \.point, \.epoch, \.firstProducerID)
        .then(\.stage)
        .require({ $0.epoch >= 0 }, else: { .invalidLength(Int64($0.epoch.rawValue)) })
        .then(\.endGroupID)

    /// The configurations of brokers and groups, the links and the tables, for a restore.
    package static func configRecords(in image: MetadataImage) -> [MetadataRecord] {
        image.entityConfigs.defaultRecords { _ in true } + image.entityConfigs.entityRecords
            + image.links.records.map { .link($0) }
            + TopicTables(image).restoredTables.map { .table($0) }
    }
}
