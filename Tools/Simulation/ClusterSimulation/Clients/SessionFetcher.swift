import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Fetches for the readers of one client, in an incremental fetch session per node (KIP-227).
final class SessionFetcher: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private struct Session {
        var id: Int32 = 0
        var epoch: Int32 = 0
        /// The offsets that the node knows.
        var offsets: [TopicPartition: Int64] = [:]
    }

    private struct Target: Equatable {
        let node: Int32
        let readsCommitted: Bool
    }

    private let client: SimulatedClient
    private var sessions: [Int32: Session] = [:]

    init(_ client: SimulatedClient) { self.client = client }

    /// Fetches once for each reader, from the node that is thought to lead its partition.
    func poll(
        _ readers: [PartitionReader],
        waitMilliseconds: Int32,
        maxBytes: Int32 = 1 << 20
    ) async -> PartitionReader.Outcome {
        var fetches: [(target: Target, readers: [PartitionReader])] = []
        for reader in readers {
            guard let node = await client.leader(of: reader.topicPartition) else {
                await client.pause(upTo: .milliseconds(200))
                continue
            }
            let target = Target(node: node, readsCommitted: reader.readsCommitted)
            if let index = fetches.firstIndex(where: { $0.target == target }) {
                fetches[index].readers.append(reader)
            } else {
                fetches.append((target, [reader]))
            }
        }
        var outcome = PartitionReader.Outcome.nothing
        for (target, readers) in fetches {
            var request = FetchRequest()
            request.maxWaitMs = waitMilliseconds
            request.minBytes = waitMilliseconds > 0 ? 1 : 0
            // Sometimes only one partition gets a batch, and the others keep their records.
            request.maxBytes = readers.count > 1 && client.generator.chance(1, in: 8) ? 1 : 4 << 20
            request.isolationLevel = target.readsCommitted ? 1 : 0
            let response = await fetch(request, for: readers, maxBytes: maxBytes, at: target.node)
            for reader in readers {
                let part = response?.responses.filter { $0.topic == reader.topicPartition.topic }
                    .flatMap(\.partitions).first {
                        $0.partitionIndex == reader.topicPartition.partition
                    }
                // A response leaves out a partition of which there is nothing new.
                if response != nil, part == nil { continue }
                let found = await reader.accept(part, from: target.node)
                if case .records = found { outcome = found }
            }
        }
        return outcome
    }

    /// `nil` when there was no response.
    private func fetch(
        _ request: FetchRequest,
        for readers: [PartitionReader],
        maxBytes: Int32,
        at node: Int32
    ) async -> FetchResponse? {
        var request = request
        let session = sessions.removeValue(forKey: node) ?? Session()
        (request.sessionId, request.sessionEpoch) = (session.id, session.epoch)
        var offsets: [TopicPartition: Int64] = [:]
        for reader in readers {
            offsets[reader.topicPartition] = reader.position
            guard session.offsets[reader.topicPartition] != reader.position else { continue }
            request.topics +=
                PartitionReader.request(
                    reader.topicPartition,
                    reader.position,
                    waitMilliseconds: 0,
                    maxBytes: maxBytes
                ).topics
        }
        request.forgottenTopicsData = session.offsets.keys.sorted().compactMap { partition in
            var topic = FetchRequest.ForgottenTopic()
            (topic.topic, topic.partitions) = (partition.topic, [partition.partition])
            return offsets[partition] == nil ? topic : nil
        }
        guard let response = await client.ask(node, request, version: 11) else { return nil }
        // A session ends with its connection, and the next fetch opens another.
        if ![0, ErrorCode.fetchSessionIdNotFound.rawValue].contains(response.errorCode) {
            client.world.report(.wrongResponse, "\(client.name): fetch error \(response.errorCode)")
        }
        if response.errorCode == 0, response.sessionId != 0 {
            let epoch = session.epoch + 1
            sessions[node] = Session(id: response.sessionId, epoch: epoch, offsets: offsets)
        }
        return response
    }
}
