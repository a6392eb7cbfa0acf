import ClusterMetadata
import KafkaProtocol
import KafkaWire
import Platform

@testable import Links

/// An image with a link that mirrors `a` (two partitions) and `b`, beside the local topic `own`.
struct Mirrors {
    var image = MetadataImage()
    var link = ClusterLink(
        id: id(100),
        name: "move",
        sourceClusterID: "source",
        bootstrap: [BrokerEndpoint(host: "old", port: 9092)]
    )

    static let source = [
        SourceTopic(name: "a", id: id(51), partitionCount: 2),
        SourceTopic(name: "b", id: id(52), partitionCount: 1),
    ]

    init() {
        image.replay(.featureLevel(.level3))
        image.replay(.link(.link(link)))
        for (number, name, count) in [(1, "a", 2), (2, "b", 1), (3, "own", 1)] {
            image.replay(.topic(id: Self.id(number), name: name))
            for index in 0..<Int32(count) {
                image.replay(
                    .partition(
                        topicID: Self.id(number),
                        index: index,
                        groupID: image.nextGroupID,
                        replicas: [1]
                    )
                )
            }
        }
        for number in [1, 2] { set(number, to: .mirroring) }
    }

    static func id(_ number: Int) -> KafkaUUID { KafkaUUID(high: 1, low: UInt64(number)) }

    mutating func set(_ number: Int, to state: TopicMirror.State) {
        let mirror = TopicMirror(linkID: link.id, sourceTopicID: Self.id(50 + number), state: state)
        image.replay(.link(.mirror(topicID: Self.id(number), mirror)))
    }

    var topics: [MirroredTopic] { MirroredTopics(image).all(of: link) }
    var partitions: [TopicPartition] { topics.flatMap(\.partitions) }

    func reports(endingAt end: Offset) -> [TopicPartition: MirrorReport] {
        Dictionary(
            uniqueKeysWithValues: partitions.map { ($0, MirrorReport(id: $0, mirroredEnd: end)) }
        )
    }

    func ends(at end: Offset) -> [TopicPartition: SourceEnd] {
        Dictionary(
            uniqueKeysWithValues: partitions.map { ($0, SourceEnd(end: end, lastStable: end)) }
        )
    }
}
