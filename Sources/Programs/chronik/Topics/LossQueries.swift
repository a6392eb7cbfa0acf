import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Counts the records that a plan would delete; a failed lookup never fails the command.
struct LossQueries {
    /// Retention is often shortened during an outage, so a plan must not wait long for a leader.
    private static let retryTimeout = Int64.seconds(2)

    typealias Loss = (records: RecordLoss, differences: [Difference])

    let client: BatchClient

    func ofDeleting(_ topics: [TopicInfo]) async -> Loss {
        let partitions = topics.flatMap(\.partitions)
        let bounds = await bounds(of: partitions)
        let deleted = DeletedState(bounds.mapValues { $0.start..<max($0.start, $0.end) })
        return (
            partitions.reduce(into: RecordLoss()) { $0.add(bounds[$1]) },
            await deleted.differences(client)
        )
    }

    /// The bounds of the partitions whose leaders respond.
    private func bounds(of partitions: [TopicPartition]) async -> [TopicPartition: OffsetBounds] {
        let timeout = min(client.cluster.settings.retryTimeout, Self.retryTimeout)
        let found = await OffsetBounds.find(partitions, time: nil) { position, partitions in
            do throws(ClientError) {
                return try await OffsetLookup(position, in: client.cluster)
                    .results(of: partitions, retryTimeout: timeout)
            } catch {
                return partitions.reduce(into: OffsetLookup.Results()) { $0[$1] = .failure(error) }
            }
        }
        return found.compactMapValues { try? $0.get() }
    }
}

extension RecordLoss {
    /// The text that a plan appends to its summary.
    var text: String { sentences.map { " " + $0 }.joined() }
}
