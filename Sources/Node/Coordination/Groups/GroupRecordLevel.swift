import ClusterMetadata
import KafkaMessages
import KafkaProtocol

/// Keeps records that a node of release 0.1.0 would misread out of `__consumer_offsets`.
///
/// Such a node skips a record with a string that is not UTF-8, and ignores an offset's own expiry.
/// Until the feature level rules those nodes out, names that are not UTF-8 are refused, and other
/// strings are stored with replacement characters, as Kafka stores them.
package struct GroupRecordLevel {
    private let storesAnyBytes: Bool

    package init(_ level: FeatureLevel) { storesAnyBytes = level >= .level2 }

    package func canStore(name: String) -> Bool { storesAnyBytes || name.isValidUTF8OnWire }

    package func storable(text: String) -> String {
        storesAnyBytes ? text : text.replacingInvalidUTF8
    }

    package func refusal(of request: JoinGroupRequest) -> ErrorCode? {
        guard canStore(name: request.groupId) else { return .invalidGroupId }
        let names = [request.protocolType, request.groupInstanceId ?? ""]
        let isStorable =
            names.allSatisfy(canStore) && request.protocols.allSatisfy { canStore(name: $0.name) }
        return isStorable ? nil : .invalidRequest
    }

    package func storable(_ request: OffsetCommitRequest) -> OffsetCommitRequest {
        guard !storesAnyBytes else { return request }
        var request = request
        request.retentionTimeMs = -1
        for topic in request.topics.indices {
            for (index, partition) in request.topics[topic].partitions.enumerated() {
                request.topics[topic].partitions[index].committedMetadata =
                    partition.committedMetadata?.replacingInvalidUTF8
            }
        }
        return request
    }
}
