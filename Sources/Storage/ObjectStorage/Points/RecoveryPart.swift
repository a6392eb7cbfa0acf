import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage

/// Some of the partitions and consumer groups that one node led at a recovery point's cut.
///
/// Its object has the usage, the partitions and the groups, then any share groups' topics, and then
/// any groups' fences.
package struct RecoveryPart: Sendable, Equatable {
    package struct Partition: Sendable, Equatable {
        package var topicID: KafkaUUID
        package var index: Int32
        package var manifest: PartitionManifest

        package init(topicID: KafkaUUID, index: Int32, manifest: PartitionManifest) {
            self.topicID = topicID
            self.index = index
            self.manifest = manifest
        }
    }

    /// A group's committed offsets, without its members and without those of open transactions.
    package struct Group: Sendable, Equatable {
        package var id: String
        /// The group's partition of `__consumer_offsets`.
        package var partition: Int32
        package var offsets: [SavedOffset]
        /// Set for a share group, in the coordinator's own format; needs feature level 3.
        package var shareTopics: ByteSlice?
        /// The members that a rewind has just removed, in the coordinator's own format; needs feature
        /// level 6.
        package var fence: ByteSlice?

        package init(
            id: String,
            partition: Int32,
            offsets: [SavedOffset],
            shareTopics: ByteSlice? = nil,
            fence: ByteSlice? = nil
        ) {
            self.fence = fence
            self.shareTopics = shareTopics
            self.id = id
            self.partition = partition
            self.offsets = offsets
        }
    }

    package struct SavedOffset: Sendable, Equatable {
        package var topic: String
        /// Zero if the commit did not record it.
        package var topicID: KafkaUUID
        package var partition: Int32
        package var offset: Offset
        package var leaderEpoch: LeaderEpoch
        package var metadata: String

        package init(
            topic: String,
            topicID: KafkaUUID,
            partition: Int32,
            offset: Offset,
            leaderEpoch: LeaderEpoch,
            metadata: String
        ) {
            self.topic = topic
            self.topicID = topicID
            self.partition = partition
            self.offset = offset
            self.leaderEpoch = leaderEpoch
            self.metadata = metadata
        }
    }

    /// No larger object is read as a part.
    package static let maxBytes = 512 << 20

    package let usage: ObjectUsage
    package let partitions: [Partition]
    package let groups: [Group]

    /// `live` are the objects that the partitions had or were uploading at the cut.
    package init(partitions: [Partition], groups: [Group], live: Set<ObjectName> = []) {
        usage = ObjectUsage(of: partitions, live: live)
        self.partitions = partitions
        self.groups = groups
    }

    package func encoded(as name: ObjectName) -> (body: ObjectBody, reference: PartReference) {
        var out = ByteWriter(capacity: 4096)
        usage.write(to: &out)
        let headBytes = out.count
        partitions.write(to: &out)
        groups.write(to: &out)
        let shares = groups.enumerated().compactMap { index, group in
            group.shareTopics.map { (index, $0) }
        }
        let fences = groups.enumerated().compactMap { index, group in
            group.fence.map { (index, $0) }
        }
        if !shares.isEmpty || !fences.isEmpty { Self.byGroup.write(shares, &out) }
        if !fences.isEmpty { Self.byGroup.write(fences, &out) }
        let body = ObjectBody(out.finishContiguous())
        return (body, PartReference(name, body, headBytes: headBytes))
    }

    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        usage = try ObjectUsage(from: &reader)
        partitions = try Array(from: &reader)
        var groups = try [Group](from: &reader)
        for field in [\Group.shareTopics, \Group.fence] where reader.remaining > 0 {
            let entries = try Self.byGroup.read(&reader)
            // An empty list is written only in front of another.
            guard !entries.isEmpty || reader.remaining > 0 else { throw .invalidLength(0) }
            for (index, bytes) in entries {
                guard index < groups.count else { throw .invalidLength(Int64(index)) }
                groups[index][keyPath: field] = bytes.copied()
            }
        }
        self.groups = groups
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }

    /// Indexes among the groups, each with that group's bytes.
    private static let byGroup = Layout.list(.pair(.uint32, ByteSlice.layout))
}

extension RecoveryPart.Partition: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        fields: Field(\.topicID),
        Field(\.index),
        Field(\.manifest, as: .standard.sized)
    )
}

/// A client's string that is not UTF-8 grows up to threefold, beyond what a u16 can count.
extension RecoveryPart.Group: BinaryCodable {
    package static let layout = Layout(
        { Self(id: $0, partition: $1, offsets: $2) },
        fields: Field(\.id, as: .longText),
        Field(\.partition),
        Field(\.offsets)
    )
}

extension RecoveryPart.SavedOffset: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        fields: Field(\.topic, as: .longText),
        Field(\.topicID),
        Field(\.partition),
        Field(\.offset),
        Field(\.leaderEpoch),
        Field(\.metadata, as: .longText)
    )
}
