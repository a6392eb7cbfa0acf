import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import ShareDelivery

/// A share group's progress in one partition of the source.
enum SourceDelivery: Sendable, Equatable {
    case whole(ShareProgress)
    /// The source does not say what is settled beyond the start; `lag` is -1 if it is not known.
    case start(Offset, lag: Int64)
    /// The group has subscribed, but Kafka stores a start only with the first acknowledgement.
    case subscribed
    case unreadable(ClientError)

    var mayHideSettledJobs: Bool { if case .start(_, let lag) = self { lag != 0 } else { false } }
}

/// Reads the delivery state of a source's share groups.
struct SourceDeliveries: Sendable {
    typealias States = [TopicPartition: SourceDelivery]
    private typealias Asked = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestTopic

    let client: ClusterClient
    /// The topics of interest, with the source's ids.
    let topics: [String: KafkaUUID]

    /// Empty for a group that the source does not have.
    func read(_ group: String) async throws(ClientError) -> States {
        var states = States()
        var left = try await describe(group, nil, into: &states)
        while !left.isEmpty {
            let asked = Dictionary(grouping: left, by: \.topic).sorted { $0.key < $1.key }.map {
                var topic = Asked()
                (topic.topicName, topic.partitions) = ($0.key, $0.value.map(\.partition))
                return topic
            }
            let rest = try await describe(group, asked, into: &states)
            guard rest.count < left.count else {
                throw .malformedResponse("DescribeShareGroupOffsets without any delivery state")
            }
            left = rest
        }
        return states
    }

    /// Whether jobs of these topics are locked, which shows workers on a source's HTTP port.
    func hasLockedJobs(_ group: String) async throws(ClientError) -> Bool {
        let response = try await client.send(
            DescribeShareGroupOffsetsRequest(groups: [group]),
            to: .group(group)
        ) {
            $0.groups.map(\.errorCode)
        }
        return response.groups.flatMap(\.topics).contains {
            topics[$0.topicName] != nil && $0.partitions.contains { $0.lockedJobs ?? 0 > 0 }
        }
    }

    /// - Returns: The partitions for whose states the response had no space.
    private func describe(
        _ group: String,
        _ named: [Asked]?,
        into states: inout States
    ) async throws(ClientError) -> [TopicPartition] {
        var request = DescribeShareGroupOffsetsRequest(groups: [group])
        request.groups[0].topics = named
        request.groups[0].unknownTaggedFields = [
            .init(tag: PrivateTag.shareProgress, data: ByteSlice())
        ]
        let response = try await client.send(request, to: .group(group)) {
            $0.groups.map(\.errorCode)
        }
        guard let found = response.groups.first else {
            throw .malformedResponse("DescribeShareGroupOffsets without a group")
        }
        guard found.errorCode != ErrorCode.groupIdNotFound.rawValue else { return [] }
        try ClientError.check(found.errorCode, "its start offsets")
        var left: [TopicPartition] = []
        for topic in found.topics where topics[topic.topicName] != nil {
            for entry in topic.partitions {
                let id = TopicPartition(topic: topic.topicName, partition: entry.partitionIndex)
                let field = entry.unknownTaggedFields.first { $0.tag == PrivateTag.shareProgress }
                if entry.errorCode != 0 {
                    states[id] = .unreadable(
                        .errorCode(entry.errorCode, "its start offset in \(id)")
                    )
                } else if let bytes = field?.data, bytes.isEmpty {
                    left.append(id)
                } else if let bytes = field?.data {
                    guard let progress = try? ShareProgress(decoding: bytes) else {
                        throw .malformedResponse("the delivery state in \(id)")
                    }
                    states[id] = .whole(progress)
                } else {
                    let start = min(Offset(entry.startOffset), ShareProgress.offsetLimit - 1)
                    states[id] = start < 0 ? .subscribed : .start(start, lag: entry.lag)
                }
            }
        }
        return left
    }

    /// Adds what Kafka has settled beyond the starts; `nil` if it does not say.
    func completing(_ states: States, of group: String) async throws(ClientError) -> States? {
        var ids: [(name: TopicPartition, id: SharePartitionID)] = []
        for (name, state) in states.sorted(by: { $0.key < $1.key }) {
            // Also with a lag of 0: a start may stay behind records that are all settled.
            guard case .start = state, let topicID = topics[name.topic] else { continue }
            ids.append((name, SharePartitionID(topicID: topicID, partition: name.partition)))
        }
        guard !ids.isEmpty else { return states }
        guard let found = try await KafkaShareStates(client: client).read(group, ids.map(\.id))
        else { return nil }
        var states = states
        for (name, id) in ids {
            switch found[id] {
            case .success(let progress): states[name] = .whole(progress)
            // Only Kafka 4.3.1 and later take a request without the partition's leader epoch.
            case .failure(let error)
            where [.fencedLeaderEpoch, .invalidRequest].contains(error.code):
                return nil
            case .failure(let error) where isTransient(error): throw error
            case .failure, nil: break
            }
        }
        return states
    }
}
