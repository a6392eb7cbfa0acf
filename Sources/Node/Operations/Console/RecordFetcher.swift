import Admin
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform

/// Reads a topic with the caller's Fetch requests.
struct RecordFetcher {
    typealias Fetched = [Int32: Result<FetchResponse.PartitionData, ConsoleError>]

    private static let fetchBytes = 4 << 20

    let client: ConsoleContext
    let topic: MetadataImage.Topic
    let isReadCommitted: Bool

    private var now: MonotonicTime { client.cluster.loop.clock.monotonic }

    /// Fetches until the scan's ranges are read, or it reaches a limit.
    func complete(_ begun: RecordScan, until deadline: MonotonicTime) async -> RecordScan {
        var scan = begun
        scan.deadline = (client.cluster.loop.clock, deadline)
        var previous: [Offset] = []
        while !scan.unfinished.isEmpty, now < deadline {
            // A fetch in a gap at the log's end would wait for records, so only a retry waits.
            let positions = scan.partitions.map(\.position)
            let fetched = await fetch(scan.unfinished, waits: positions == previous)
            previous = positions
            repeat {
                let found = await client.concurrently(scan.payloads.wanted) { [client, topic] in
                    try await ConsoleRegistry(client)
                        .schema($0.identifier, subject: "\(topic.name)-\($0.part)")
                }
                for (name, result) in found { scan.payloads.learn(name, result) }
                scan = await client.worker.run { [scan] in Self.advance(scan, with: fetched) }
            } while !scan.payloads.wanted.isEmpty && now < deadline
        }
        return scan
    }

    func fetch(_ wanted: [RecordScan.Partition], waits: Bool = true) async -> Fetched {
        let positions = Dictionary(wanted.map { ($0.index, $0.position) }) { first, _ in first }
        let share = min(max(Self.fetchBytes / wanted.count, 64 << 10), 1 << 20)
        return await client.askLeaders(of: wanted.map(\.index), in: topic) { leader, indexes in
            let offsets = indexes.map {
                (TopicPartition(topic: topic.name, partition: $0), positions[$0]?.rawValue ?? 0)
            }
            var request = FetchRequest(offsets, partitionBytes: Int32(share))
            request.isolationLevel = isReadCommitted ? 1 : 0
            // The records exist, so the fetch waits only for memory or the object store.
            (request.minBytes, request.maxWaitMs, request.maxBytes) = (
                1, waits ? 500 : 0, Int32(Self.fetchBytes)
            )
            let response = try await client.send(request, version: 12, to: leader)
            try ConsoleError.check(response.errorCode)
            return response.responses.flatMap(\.partitions).map {
                ($0.partitionIndex, $0.errorCode, $0)
            }
        }
    }

    private static func advance(_ earlier: RecordScan, with fetched: Fetched) -> RecordScan {
        var scan = earlier
        let decoder = RecordDecoder()
        for (index, partition) in earlier.partitions.enumerated() {
            switch fetched[partition.index] {
            case .success(let data): scan.take(data, at: index, decoder: decoder)
            // The scan goes on where it is, once the quota allows it.
            case .failure(let error) where error.status == 429: break
            case .failure(let error) where partition.end != nil:
                scan.errors.append(.init(partition.index, error.message))
                scan.partitions[index].end = nil
            default: break
            }
        }
        return scan
    }
}
