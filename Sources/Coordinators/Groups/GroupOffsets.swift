package import KafkaMessages
package import KafkaProtocol

extension GroupCoordinatorShard {
    // MARK: OffsetCommit

    /// Of the records that one request becomes: the group's name is in each.
    private static let maxCommitBytes = 16 << 20

    /// Of the group's name over all its offsets: deleting the group takes a record for each.
    private static let maxRepeatedNameBytes = 32 << 20

    /// Commits offsets, but for those in `refused`, for the reason given there.
    package func commitOffsets(
        _ request: OffsetCommitRequest,
        version: Int16 = 8,
        topicIDs: [String: KafkaUUID] = [:],
        refused: [TopicPartition: ErrorCode] = [:],
        token: ReplyToken,
        now: Int64
    ) -> GroupEffects {
        var effects = GroupEffects()
        let failure = checkCommit(request, version, now)
        guard failure == nil, let records = commitRecords(request, topicIDs, refused) else {
            let code = failure ?? .invalidCommitOffsetSize
            effects.replies.append(
                (token, .offsetCommit(OffsetCommitResponse(request, refused, else: code)))
            )
            return effects
        }
        let respond = { [settings] (code: ErrorCode) in
            GroupReply.offsetCommit(
                OffsetCommitResponse(request, refused) { partition in
                    settings.allows(metadata: partition.committedMetadata ?? "")
                        ? code : .offsetMetadataTooLarge
                }
            )
        }
        guard !records.isEmpty else {
            effects.replies.append((token, respond(.none)))
            return effects
        }
        let group = request.groupId
        let commit = commitsUnderWay.begin(of: group)
        _ = write(records, &effects) { [unowned self] code, effects, _ in
            effects.replies.append((token, respond(code)))
            for reader in commitsUnderWay.end(commit, of: group) {
                effects.replies.append((reader, .commitsEnded))
            }
        }
        return effects
    }

    /// The records of the offsets that are accepted; `nil` when they are beyond a limit.
    private func commitRecords(
        _ request: OffsetCommitRequest,
        _ topicIDs: [String: KafkaUUID],
        _ refused: [TopicPartition: ErrorCode]
    ) -> [CoordinatorRecord]? {
        let now = wallMilliseconds()
        let (end, overflows) = now.addingReportingOverflow(request.retentionTimeMs)
        let expiry: Int64? = request.retentionTimeMs == -1 ? nil : overflows ? .max : max(0, end)
        let stored = group(request.groupId)?.offsets ?? [:]
        var records: [CoordinatorRecord] = []
        var (bytes, added) = (0, 0)
        for topic in request.topics {
            for partition in topic.partitions {
                let id = TopicPartition(topic: topic.name, partition: partition.partitionIndex)
                let metadata = partition.committedMetadata ?? ""
                guard refused[id] == nil, settings.allows(metadata: metadata) else { continue }
                let offset = CommittedOffset(
                    offset: partition.committedOffset,
                    leaderEpoch: partition.committedLeaderEpoch,
                    metadata: metadata,
                    commitTimestamp: now,
                    topicID: topicIDs[topic.name] ?? .zero,
                    expireTimestamp: expiry
                )
                let record = GroupRecords.offset(
                    group: request.groupId,
                    topic: topic.name,
                    partition: partition.partitionIndex,
                    offset
                )
                bytes += record.byteCount
                guard bytes <= Self.maxCommitBytes else { return nil }
                records.append(record)
                if stored[topic.name]?[partition.partitionIndex] == nil { added += 1 }
            }
        }
        guard added > 0 else { return records }
        let count = stored.values.reduce(added) { $0 + $1.count }
        return count * request.groupId.wireByteCount <= Self.maxRepeatedNameBytes ? records : nil
    }

    private func checkCommit(
        _ request: OffsetCommitRequest,
        _ version: Int16,
        _ now: Int64
    ) -> ErrorCode? {
        let generation = request.generationIdOrMemberEpoch
        guard let group = group(request.groupId) else {
            guard generation < 0 else {
                return version >= 9 ? .groupIdNotFound : .illegalGeneration
            }
            // The empty id is allowed here, for consumers that assign their own partitions.
            guard request.groupId.wireByteCount <= GroupRecords.maxNameBytes else {
                return .invalidGroupId
            }
            // The group comes into being with the record.
            return groups.count < settings.maxGroups ? nil : .coordinatorNotAvailable
        }
        // A consumer that assigns its own partitions commits to a group without members.
        if generation < 0 && group.state == .empty { return nil }
        if let code = fence(group, memberID: request.memberId, instance: request.groupInstanceId) {
            return code
        }
        guard group.member(request.memberId) != nil else { return .unknownMemberId }
        guard generation == group.generation else { return .illegalGeneration }
        group.update(request.memberId) { $0.sessionDeadline = now + $0.sessionTimeout }
        return group.state == .completingRebalance ? .rebalanceInProgress : nil
    }

    // MARK: OffsetFetch

    /// Replies once the group's commits that came before have their outcome: offsets read from then
    /// on have them.
    package func awaitCommits(of group: String, token: ReplyToken) -> GroupEffects {
        var effects = GroupEffects()
        if !commitsUnderWay.delay(token, of: group) {
            effects.replies.append((token, .commitsEnded))
        }
        return effects
    }

    /// A committed offset; `nil` when there is none.
    package func committedOffset(
        group id: String,
        topic: String,
        partition: Int32
    ) -> CommittedOffset? {
        group(id)?.offsets[topic]?[partition]
    }

    /// All committed offsets of a group, sorted.
    package func committedOffsets(
        group id: String
    ) -> [(topic: String, partitions: [(partition: Int32, offset: CommittedOffset)])] {
        guard let group = group(id) else { return [] }
        return group.offsets.sorted { $0.key < $1.key }.map { topic, partitions in
            (topic, partitions.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
        }
    }

    // MARK: OffsetDelete

    package func deleteOffsets(
        _ request: OffsetDeleteRequest,
        token: ReplyToken,
        now: Int64,
        exists: (_ topic: String, _ partition: Int32) -> Bool = { _, _ in true }
    ) -> GroupEffects {
        var effects = GroupEffects()
        var response = OffsetDeleteResponse()
        guard let group = group(request.groupId) else {
            response.errorCode = ErrorCode.groupIdNotFound.rawValue
            effects.replies.append((token, .offsetDelete(response)))
            return effects
        }
        let subscribed = subscribedTopics(of: group)
        guard group.isEmpty || group.protocolType == "consumer" else {
            response.errorCode = ErrorCode.nonEmptyGroup.rawValue
            effects.replies.append((token, .offsetDelete(response)))
            return effects
        }
        var records: [CoordinatorRecord] = []
        var deleted: Set<TopicPartition> = []
        for topic in request.topics {
            var answer = OffsetDeleteResponse.OffsetDeleteResponseTopic()
            answer.name = topic.name
            // Consumers whose subscriptions are not known may read any topic.
            let isSubscribed = subscribed?.contains(topic.name) ?? true
            for partition in topic.partitions {
                var entry = OffsetDeleteResponse.OffsetDeleteResponsePartition()
                entry.partitionIndex = partition.partitionIndex
                if !exists(topic.name, partition.partitionIndex) {
                    entry.errorCode = ErrorCode.unknownTopicOrPartition.rawValue
                } else if isSubscribed {
                    entry.errorCode = ErrorCode.groupSubscribedToTopic.rawValue
                } else if group.offsets[topic.name]?[partition.partitionIndex] != nil,
                    deleted.insert(
                        TopicPartition(topic: topic.name, partition: partition.partitionIndex)
                    ).inserted
                {
                    records.append(
                        GroupRecords.offset(
                            group: group.id,
                            topic: topic.name,
                            partition: partition.partitionIndex,
                            nil
                        )
                    )
                }
                answer.partitions.append(entry)
            }
            response.topics.append(answer)
        }
        guard !records.isEmpty else {
            effects.replies.append((token, .offsetDelete(response)))
            return effects
        }
        let success = response
        _ = write(records, &effects) { code, effects, _ in
            var answer = success
            if code != .none {
                answer.errorCode = code.rawValue
                answer.topics = []
            }
            effects.replies.append((token, .offsetDelete(answer)))
        }
        return effects
    }

    /// The topics the members of a group of consumers subscribe to; `nil` when that is not known.
    func subscribedTopics(of group: Group) -> Set<String>? {
        if group.isEmpty { return [] }
        guard group.protocolType == "consumer", let name = group.protocolName else { return nil }
        var topics: Set<String> = []
        for member in group.members {
            guard let own = ConsumerSubscription(member.metadata(of: name)).topics else {
                return nil
            }
            topics.formUnion(own)
        }
        return topics
    }
}

extension GroupSettings {
    /// Kafka holds the number of UTF-16 units against `offset.metadata.max.bytes`, not of bytes.
    fileprivate func allows(metadata: String) -> Bool {
        metadata.wireByteCount <= GroupRecords.maxNameBytes
            && metadata.wireText.utf16.count <= offsetMetadataMaxBytes
    }
}

extension OffsetCommitResponse {
    /// Answers the partitions in `refused` with their errors, and all others with `code`.
    package init(
        _ request: OffsetCommitRequest,
        _ refused: [TopicPartition: ErrorCode],
        else code: ErrorCode
    ) {
        self.init(request, refused) { _ in code }
    }

    fileprivate init(
        _ request: OffsetCommitRequest,
        _ refused: [TopicPartition: ErrorCode],
        code: (OffsetCommitRequest.OffsetCommitRequestPartition) -> ErrorCode
    ) {
        self.init()
        topics = request.topics.map { topic in
            var answer = OffsetCommitResponseTopic()
            answer.name = topic.name
            answer.topicId = topic.topicId
            answer.partitions = topic.partitions.map { partition in
                let id = TopicPartition(topic: topic.name, partition: partition.partitionIndex)
                var entry = OffsetCommitResponsePartition()
                entry.partitionIndex = partition.partitionIndex
                entry.errorCode = (refused[id] ?? code(partition)).rawValue
                return entry
            }
            return answer
        }
    }
}
