import KafkaProtocol
import Platform

/// Reads a partition from its start again and again, as an application that restores
/// its state does: from leaders or followers, in large fetches or in small ones.
final class Restorer: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private enum Source: CaseIterable { case leader, oneNode, anyNode }

    private static let maxFetches = 200
    private static let seeks = 16
    /// A pass ends after this many consecutive fetches without progress.
    private static let maxIdleFetches = 3

    private let topicPartition: TopicPartition
    private let client: SimulatedClient

    init(_ number: Int, of topicPartition: TopicPartition, in world: ClusterWorld) {
        self.topicPartition = topicPartition
        client = SimulatedClient("restorer\(number)", in: world)
    }

    /// Without a wait, a fetch from the bucket only begins the download.
    private var wait: Int32 { client.world.bucket == nil ? 0 : 100 }

    func run() async {
        while !client.world.areGroupsEnding {
            await client.rest(upTo: .seconds(client.world.bucket == nil ? 1 : 3))
            if client.generator.chance(1, in: 2) { await restore() } else { await seek() }
        }
    }

    /// Fetches at arbitrary offsets of one node: reading on from the last fetch needs no index.
    private func seek() async {
        let node = client.anyNode
        guard let marks = await ReplicaView.watermarks(client, node, topicPartition),
            marks.low < marks.high
        else { return }
        for _ in 0..<Self.seeks {
            let offset = marks.low + Int64(client.generator.below(Int(marks.high - marks.low)))
            let reader = PartitionReader(client.name, client, of: topicPartition, from: offset)
            guard case .records = await reader.poll(waitMilliseconds: wait, maxBytes: 1, at: node)
            else { return }
        }
    }

    private func restore() async {
        let node = client.anyNode
        guard let marks = await ReplicaView.watermarks(client, node, topicPartition) else { return }
        let reader = PartitionReader(client.name, client, of: topicPartition, from: marks.low)
        let source = Source.allCases[client.generator.below(Source.allCases.count)]
        let maxBytes: Int32 = [500, 4_000, 1 << 20][client.generator.below(3)]
        let pace = Int64.milliseconds([1, 50][client.generator.below(2)])
        var idle = 0
        for _ in 0..<Self.maxFetches {
            let before = reader.position
            let chosen: Int32? =
                switch source {
                case .leader: nil
                case .oneNode: node
                case .anyNode: client.anyNode
                }
            _ = await reader.poll(waitMilliseconds: wait, maxBytes: maxBytes, at: chosen)
            idle = reader.position > before ? 0 : idle + 1
            if idle == Self.maxIdleFetches || reader.position >= reader.highWatermark { return }
            await client.pause(upTo: pace)
        }
    }
}
