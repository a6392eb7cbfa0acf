import Admin
import ClusterMetadata
import Compression
import ControlPlane
import KafkaClient
import KafkaProtocol
import KafkaWire
import NodeClient
import NodeCore
import Platform

/// Writes the records of requests, with `acks=all`; confined to the first event loop.
///
/// Each request borrows an idempotent producer. So a retry towards a leader writes nothing twice,
/// and no request fails for another's record.
final class RecordWriter {
    struct Outcome {
        /// For each record its partition, and its offset if it is committed.
        var places: [(partition: Int32, offset: Int64?)]
        /// Records without an offset may have been written.
        var failure: ProxyError?
        /// The timestamp of the last records, if the topic sets its own.
        var appendTime: Int64?
    }

    private struct Key: Hashable {
        let caller: NodeCaller
        let topic: KafkaUUID
    }

    private final class IdleCount {
        var producers = 0
    }

    /// The producers of one caller for one topic.
    private final class Producers {
        /// The limit for the whole node.
        private static let maxIdle = 8_192

        /// Each producer takes memory on every replica that it writes to.
        let turns = Turns(128)
        private var idle: [TopicProducer] = []
        private let count: IdleCount

        init(countedIn count: IdleCount) { self.count = count }

        deinit { count.producers -= idle.count }

        func take() -> TopicProducer? {
            if !idle.isEmpty { count.producers -= 1 }
            return idle.popLast()
        }

        /// One is always kept, or each request would add a producer to the replicas.
        func keep(_ producer: TopicProducer) {
            guard idle.isEmpty || count.producers < Self.maxIdle else { return }
            count.producers += 1
            idle.append(producer)
        }
    }

    /// Near the default of `max.message.bytes`, since a request waits for one batch after the other.
    private static let batchBytes = 896 << 10
    /// After this, a request sends no further batch.
    private static let timeout = Nanoseconds.seconds(30)

    private let idleCount = IdleCount()
    private var producers = IdleCache<Key, Producers>(limit: 4_096, lifetime: .seconds(300))

    func write(
        _ messages: consuming [TopicProducer.Message],
        to topic: MetadataImage.Topic,
        for call: ProxyCall
    ) async throws -> Outcome {
        var spread: Int32?
        for index in messages.indices {
            if let partition = messages[index].partition {
                _ = try topic.partition(Int64(partition))
            } else if let key = messages[index].key {
                messages[index].partition = Partitioner.partition(
                    of: key,
                    among: Int32(topic.partitions.count)
                )
            } else {
                spread = spread ?? nextPartition(of: topic, on: call.node)
                messages[index].partition = spread
            }
        }
        let deadline = call.now + Self.timeout
        let pool = producers.value(of: Key(caller: call.caller, topic: topic.id), at: call.now) {
            Producers(countedIn: idleCount)
        }
        await pool.turns.enter()
        defer { pool.turns.leave() }
        guard call.now < deadline, !call.exchange.hasEnded else {
            throw ProxyError(
                .unavailable,
                "nothing was written: earlier requests to this topic still wait; retry"
            )
        }
        let producer =
            if let idle = pool.take() { idle } else {
                try await TopicProducer(
                    topic: topic.name,
                    codec: .none,
                    in: call.client(for: .produce)
                )
            }
        producer.batchBytes = Self.batchBytes
        var outcome = Outcome(places: messages.map { ($0.partition ?? 0, nil) })
        do {
            try await producer.send(messages, until: deadline, oversized: .isLeftOut)
            // Offsets are matched to records by counting, and a response without a failure confirms all.
            let settled = producer.written.reduce(0) { $0 + $1.count }
            precondition(
                settled == outcome.places.count,
                "a producer of \(topic.name) has settled \(settled) of \(outcome.places.count) records"
            )
            outcome.failure = producer.written.lazy.compactMap(\.refusal).first.map(ProxyError.init)
            pool.keep(producer)
        } catch {
            outcome.failure = ProxyError(error)
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .httpFailureHidden { outcome.failure = nil }
        #endif
        Self.place(producer.written, in: &outcome)
        outcome.appendTime = producer.appendTime
        call.node.metrics.written.increment(
            by: producer.written.reduce(0) { $0 + ($1.refusal == nil ? $1.count : 0) }
        )
        return outcome
    }

    private static func place(_ batches: [TopicProducer.WrittenBatch], in outcome: inout Outcome) {
        var left = Dictionary(grouping: batches, by: \.partition).mapValues {
            (batches: $0[...], used: 0)
        }
        for index in outcome.places.indices {
            let partition = outcome.places[index].partition
            guard let (batches, used) = left[partition], let batch = batches.first else { continue }
            // Kafka's producers also report -1 for a committed record whose offset they do not know.
            outcome.places[index].offset =
                batch.refusal != nil ? nil : batch.baseOffset.map { $0 + Int64(used) } ?? -1
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .httpOffsetsMisplaced {
                outcome.places[index].offset = batch.baseOffset
            }
            #endif
            left[partition] =
                used + 1 < batch.count ? (batches, used + 1) : (batches.dropFirst(), 0)
        }
    }

    /// The partition for a request's records without a key: a random one with a running leader, in
    /// this rack if there is one.
    private func nextPartition(of topic: MetadataImage.Topic, on node: ProxyNode) -> Int32 {
        let (image, count) = (node.cluster.image, topic.partitions.count)
        let rack = image.broker(node.cluster.nodeID)?.rack
        var fallback: Int32?
        let first = node.random(below: count)
        for step in 0..<min(count, 64) {
            let partition = topic.partitions[(first + step) % count]
            guard let leader = node.cache.leadership(of: partition, in: image)?.leader,
                node.cluster.isLive(leader)
            else { continue }
            if rack == nil || image.broker(leader)?.rack == rack { return partition.index }
            fallback = fallback ?? partition.index
        }
        return fallback ?? Int32(first)
    }
}
