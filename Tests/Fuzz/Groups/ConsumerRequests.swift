import Bytes
import ClusterMetadata
import FuzzDriver
import KafkaMessages
import Platform

/// Requests of the consumer protocol, and the topics that they name.
final class ConsumerRequests {
    private static let topics = ["orders", "payments"]

    private(set) var image = MetadataImage()
    /// The last epoch that each member was given, so that requests get past the epoch check.
    var epochs: [String: Int32] = [:]

    /// Creates a topic, adds a partition to it, or deletes it.
    func changeTopic(_ choice: UInt8) {
        let name = Self.topics[Int(choice & 1)]
        let id = image.topic(name)?.id ?? KafkaUUID(high: 1, low: image.nextGroupID)
        guard choice < 224 else { return image.replay(.removeTopic(id: id)) }
        if image.topic(name) == nil { image.replay(.topic(id: id, name: name)) }
        let index = Int32(image.topic(id)?.partitions.count ?? 0)
        guard index < 8 else { return }
        image.replay(
            .partition(topicID: id, index: index, groupID: image.nextGroupID, replicas: [1])
        )
    }

    func heartbeat(
        _ input: inout FuzzInput,
        _ strings: RequestStrings
    ) -> ConsumerGroupHeartbeatRequest {
        var request = ConsumerGroupHeartbeatRequest()
        request.groupId = strings.group(&input)
        request.memberId = strings.member(&input)
        request.instanceId = strings.instance(&input)
        let (epoch, fields) = (input.byte(), input.byte())
        let known = epochs[request.memberId] ?? 0
        request.memberEpoch = epoch < 128 ? known : epoch < 160 ? known - 1 : Int32(epoch & 7) - 3
        if fields & 1 != 0 { request.rebalanceTimeoutMs = Int32(input.integer(Int16.self)) * 10 }
        if fields & 2 != 0 { request.subscribedTopicNames = Self.names(input.byte()) }
        if fields & 4 != 0 { request.topicPartitions = owned(input.byte()) }
        if fields & 8 != 0 {
            request.subscribedTopicRegex =
                ["", ".*", "o.*", "(", strings.name(&input)][input.below(5)]
        }
        if fields & 16 != 0 { request.serverAssignor = ["uniform", "range", ""][input.below(3)] }
        if fields & 32 != 0 { request.rackId = strings.instance(&input) }
        return request
    }

    private static func names(_ choice: UInt8) -> [String] {
        topics.enumerated().filter { choice >> $0.offset & 1 == 1 }.map(\.element)
    }

    private static func indexes(_ bits: UInt8) -> [Int32] {
        (0..<Int32(8)).filter { bits >> $0 & 1 == 1 }
    }

    private func owned(_ bits: UInt8) -> [ConsumerGroupHeartbeatRequest.TopicPartitions] {
        guard bits != 0 else { return [] }
        return Self.topics.map { name in
            var entry = ConsumerGroupHeartbeatRequest.TopicPartitions()
            (entry.topicId, entry.partitions) = (image.topic(name)?.id ?? .zero, Self.indexes(bits))
            return entry
        }
    }

    /// A classic member's subscription that a consumer group can read.
    static func subscription(_ input: inout FuzzInput) -> ByteSlice {
        var owned = ConsumerProtocolSubscription.TopicPartition()
        var subscription = ConsumerProtocolSubscription()
        subscription.topics = names(input.byte())
        (owned.topic, owned.partitions) = (topics[0], indexes(input.byte()))
        subscription.ownedPartitions = [owned]
        return embedded(subscription)
    }

    static func assignment(_ input: inout FuzzInput) -> ByteSlice {
        var entry = ConsumerProtocolAssignment.TopicPartition()
        (entry.topic, entry.partitions) = (topics[0], indexes(input.byte()))
        var assignment = ConsumerProtocolAssignment()
        assignment.assignedPartitions = [entry]
        return embedded(assignment)
    }

    private static func embedded(_ message: some KafkaMessage) -> ByteSlice {
        var writer = ByteWriter()
        writer.write(Int16(1))
        require(
            (try? message.encode(into: &writer, version: 1)) != nil,
            "\(message) is not encoded"
        )
        return writer.finishContiguous()
    }
}
