import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// The records of `__consumer_offsets`, in Kafka's own formats: a version, then the message.
enum GroupRecords {
    enum Decoded {
        case offset(group: String, topic: String, partition: Int32, CommittedOffset?)
        case group(id: String, GroupMetadataValue?)
        case consumer(group: String, ConsumerChange)
        case share(group: String, ShareChange)
        case streams(group: String, StreamsChange)
        case act(group: String, number: Int64, PositionAct?)
        case kept(KeptOffsetChange)
        case overtaken(OvertakenChange)
        case removedMember(RemovedMember.Stage, group: String, id: String, RemovedMember?)
        /// A record type that this version does not know.
        case unknown
    }

    /// No name may be longer: the records' lengths have 16 bits.
    static let maxNameBytes = Int(Int16.max)

    static func isValid(groupID: String) -> Bool {
        !groupID.isEmpty && groupID.wireByteCount <= maxNameBytes
    }

    static func offset(
        group: String,
        topic: String,
        partition: Int32,
        _ offset: CommittedOffset?
    ) -> CoordinatorRecord {
        var key = OffsetCommitKey()
        key.group = group
        key.topic = topic
        key.partition = partition
        let value = offset.map { offset in
            var value = OffsetCommitValue()
            value.offset = offset.offset.rawValue
            value.leaderEpoch = offset.leaderEpoch.rawValue
            value.metadata = offset.metadata
            value.commitTimestamp = offset.commitTimestamp.rawValue
            value.expireTimestamp = offset.expireTimestamp?.rawValue ?? -1
            // Only version 1 has an expiry; requests that set one have no leader epoch.
            return value.versionPrefixed(offset.expireTimestamp == nil ? 3 : 1)
        }
        return CoordinatorRecord(
            key: key.versionPrefixed(1),
            value: value,
            headers: offset.map { topicIDHeader($0.topicID) } ?? []
        )
    }

    static func group(
        _ group: ClassicGroup,
        assignments: [String: ByteSlice],
        level: FeatureLevel
    ) -> CoordinatorRecord {
        var value = GroupMetadataValue()
        value.protocolType = group.protocolType ?? ""
        value.generation = group.generation.rawValue
        value.protocol = group.protocolName
        value.leader = group.isEmpty ? nil : group.leader
        value.currentStateTimestamp = group.stateSince.rawValue
        value.members = group.members.map { member in
            var entry = GroupMetadataValue.MemberMetadata()
            entry.memberId = member.id
            entry.groupInstanceId = member.instanceID
            entry.clientId = member.clientID
            entry.clientHost = member.clientHost
            entry.rebalanceTimeout = Int32(clamping: member.rebalanceTimeout.rawValue)
            entry.sessionTimeout = Int32(clamping: member.sessionTimeout.rawValue)
            entry.subscription = group.protocolName.map { member.metadata(of: $0) } ?? ByteSlice()
            entry.assignment = assignments[member.id] ?? ByteSlice()
            return entry
        }
        return Self.group(group.id, value, level: level)
    }

    /// Prefers version 1, the newest that Burrow 1.2.1 reads, and keeps the state's time in a header.
    ///
    /// Only version 3 has static members, and nodes below feature level 5 ignore the header.
    static func group(
        _ id: String,
        _ value: GroupMetadataValue,
        level: FeatureLevel
    ) -> CoordinatorRecord {
        guard level >= .level5, value.members.allSatisfy({ $0.groupInstanceId == nil }) else {
            return CoordinatorRecord(key: groupKey(id), value: value.versionPrefixed(3))
        }
        var time = ByteWriter(capacity: 8)
        time.write(value.currentStateTimestamp)
        return CoordinatorRecord(
            key: groupKey(id),
            value: value.versionPrefixed(1),
            headers: [Record.Header(key: stateTimeName, value: time.finishContiguous())]
        )
    }

    /// The header with the time at which a group entered its state, an i64.
    private static let stateTimeName = "state.timestamp"

    static func groupRemoved(_ id: String) -> CoordinatorRecord {
        CoordinatorRecord(key: groupKey(id), value: nil)
    }

    private static func groupKey(_ id: String) -> ByteSlice {
        var key = GroupMetadataKey()
        key.group = id
        return key.versionPrefixed(2)
    }

    static func decode(_ record: CoordinatorRecord) throws(MalformedBytes) -> Decoded {
        var reader = ByteReader(record.key)
        switch try reader.readInt16() {
        case 0, 1:
            let key = try OffsetCommitKey(from: &reader, version: 1)
            return .offset(
                group: key.group,
                topic: key.topic,
                partition: key.partition,
                try record.value.map { value throws(MalformedBytes) in
                    try decodeOffset(value, record.headers)
                }
            )
        case 2:
            let key = try GroupMetadataKey(from: &reader, version: 2)
            var value = try record.value.map(decodeGroup)
            if let time = record.headers.first(where: { $0.key == stateTimeName })?.value {
                var reader = ByteReader(time)
                value?.currentStateTimestamp = try reader.readInt64()
            }
            return .group(id: key.group, value)
        case PositionAct.keyType:
            let (group, number, act) = try PositionAct.decode(key: &reader, value: record.value)
            return .act(group: group, number: number, act)
        case KeptOffsetChange.keyType:
            return .kept(try KeptOffsetChange(key: &reader, value: record.value))
        case OvertakenChange.keyType:
            return .overtaken(try OvertakenChange(key: &reader, value: record.value))
        case let number:
            if let stage = RemovedMember.Stage(rawValue: number) {
                let (group, id, member) = try RemovedMember.decode(
                    key: &reader,
                    value: record.value
                )
                return .removedMember(stage, group: group, id: id, member)
            }
            if let type = ShareChange.KeyType(rawValue: number) {
                let (group, change) = try ShareChange.decode(
                    type,
                    key: &reader,
                    value: record.value
                )
                return .share(group: group, change)
            }
            if let type = StreamsChange.KeyType(rawValue: number) {
                let decoded = try StreamsChange.decode(type, key: &reader, value: record.value)
                return .streams(group: decoded.group, decoded.change)
            }
            guard let type = ConsumerChange.KeyType(rawValue: number) else { return .unknown }
            let (group, change) = try ConsumerChange.decode(type, key: &reader, value: record.value)
            return .consumer(group: group, change)
        }
    }

    private static func decodeOffset(
        _ bytes: ByteSlice,
        _ headers: [Record.Header]
    ) throws(MalformedBytes) -> CommittedOffset {
        var reader = ByteReader(bytes)
        let version = try reader.readInt16()
        guard OffsetCommitValue.validVersions.contains(version) else {
            throw .unsupportedVersion(version)
        }
        let value = try OffsetCommitValue(from: &reader, version: version)
        var offset = CommittedOffset(
            offset: Offset(value.offset),
            leaderEpoch: LeaderEpoch(value.leaderEpoch),
            metadata: value.metadata,
            commitTimestamp: ClusterTime(value.commitTimestamp),
            topicID: value.topicId,
            expireTimestamp: value.expireTimestamp == -1 ? nil : ClusterTime(value.expireTimestamp)
        )
        if let id = headers.first(where: { $0.key == topicIDName })?.value {
            var reader = ByteReader(id)
            offset.topicID = try reader.readUUID()
        }
        return offset
    }

    /// The header with the id of the offset's topic, 16 bytes.
    ///
    /// Kafka 4.1 has a field for it in values of version 4, which many tools that read this topic
    /// cannot parse.
    private static let topicIDName = "topic.id"

    private static func topicIDHeader(_ id: KafkaUUID) -> [Record.Header] {
        guard id != .zero else { return [] }
        var writer = ByteWriter(capacity: 16)
        writer.write(id)
        return [Record.Header(key: topicIDName, value: writer.finishContiguous())]
    }

    private static func decodeGroup(_ bytes: ByteSlice) throws(MalformedBytes) -> GroupMetadataValue
    {
        // Copied, so that the long-lived group does not retain the whole batch.
        var reader = ByteReader(bytes.copied())
        let version = try reader.readInt16()
        guard GroupMetadataValue.validVersions.contains(version) else {
            throw .unsupportedVersion(version)
        }
        return try GroupMetadataValue(from: &reader, version: version)
    }
}

extension Optional {
    /// `map` whose errors keep their type.
    fileprivate func map<T, E: Error>(_ body: (Wrapped) throws(E) -> T) throws(E) -> T? {
        guard let self else { return nil }
        return try body(self)
    }
}
