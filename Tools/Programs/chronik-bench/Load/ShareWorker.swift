import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Synchronization

/// A member of a share group that accepts what it acquires with its next fetch, without reading it.
actor ShareWorker: LoopActor {
    /// Short, because the run's time includes the last fetch, which finds nothing.
    private static let wait = Nanoseconds.milliseconds(50)

    nonisolated let loop: EventLoop

    private let settings: BenchSettings
    private let group: String
    private let memberID: KafkaUUID
    private let cluster: ClusterClient
    private var consumer: ShareConsumer?

    private var now: Int64 { loop.clock.monotonicNanoseconds }

    init(_ settings: BenchSettings, group: String, memberID: KafkaUUID, in cluster: ClusterClient) {
        self.settings = settings
        self.group = group
        self.memberID = memberID
        self.cluster = cluster
        loop = cluster.loop
    }

    /// Returns once the member has partitions, or with the reason why it has none.
    func join() async -> ClientError? {
        do throws(ClientError) {
            let consumer = try await ShareConsumer(
                group: group,
                topic: settings.topic,
                memberID: memberID,
                in: cluster
            )
            self.consumer = consumer
            var window = RetryWindow()
            while try await !consumer.isAssigned() {
                guard await cluster.backOff(&window, timeout: ClusterClient.setupTimeout) else {
                    throw .refused(.requestTimedOut, "the assignment of share group \(group)")
                }
            }
            return nil
        } catch {
            return error
        }
    }

    func leave() async { await consumer.take()?.close() }

    /// The tally counts the records whose acceptance the broker has confirmed.
    func run(_ progress: ShareLoadProgress) async -> Tally {
        var tally = Tally()
        guard let consumer else { return tally }
        let limit = ShareConsumer.Limit(records: settings.maxRecords, isStrict: false)
        let timeout = max(settings.retryTimeout, .seconds(5))
        do throws(ClientError) {
            while progress.isUnfinished(at: now) {
                let start = now
                let deliveries = try await consumer.poll(limit, wait: Self.wait)
                tally.requests += 1
                guard !deliveries.isEmpty else {
                    guard now - progress.lastDelivery > timeout.rawValue else { continue }
                    throw .refused(.requestTimedOut, "the remaining records")
                }
                tally.latency.record(now - start)
                for delivery in deliveries {
                    delivery.accept()
                    let first = delivery.acquired.filter { $0.deliveryCount <= 1 }
                    progress.delivered(first.reduce(0) { $0 &+ $1.offsets.count }, at: now)
                }
            }
        } catch {
            tally.fail(error.reason, records: 0)
        }
        await leave()
        let outcomes = consumer.outcomes
        tally.records = outcomes.confirmed
        tally.valueBytes = outcomes.confirmed &* settings.recordBytes
        if let failure = outcomes.lastFailure {
            tally.fail(failure.reason, records: outcomes.unconfirmed)
        }
        return tally
    }
}

/// How many records the workers of all loops have been given for the first time.
final class ShareLoadProgress: Sendable {
    private let progress: ConsumeProgress
    private let deadline: Int64
    private let last: Atomic<Int64>

    init(wanted: Int, deadline: Int64, now: Int64) {
        progress = ConsumeProgress(wanted: wanted)
        self.deadline = deadline
        last = Atomic(now)
    }

    var lastDelivery: Int64 { last.load(ordering: .relaxed) }

    func isUnfinished(at now: Int64) -> Bool { progress.isUnfinished && now < deadline }

    func delivered(_ records: Int, at now: Int64) {
        progress.consumed(records)
        last.store(now, ordering: .relaxed)
    }
}
