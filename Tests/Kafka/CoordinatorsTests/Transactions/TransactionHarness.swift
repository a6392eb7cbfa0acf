import ClusterMetadata
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import Coordinators

/// A transaction coordinator whose log, partitions and clock the test drives.
final class TransactionHarness {
    final class Observer: TransactionObserver {
        var events: [TransactionEvent] = []
        var openTransactions = 0

        func record(_ event: TransactionEvent, id: String) { events.append(event) }
        func openTransactionsChanged(by difference: Int) { openTransactions += difference }
    }

    final class WallClock {
        var milliseconds: ClusterTime = 1_700_000_000_000
    }

    struct WrittenMarker: Equatable {
        let partition: TopicPartition
        let marker: TransactionMarker
    }

    static let a = TopicPartition(topic: "a", partition: 0)
    static let b = TopicPartition(topic: "b", partition: 3)
    static let timeout: Int32 = 10_000

    let settings: TransactionSettings
    let observer = Observer()
    let wall = WallClock()
    private(set) var shard: TransactionCoordinatorShard
    private(set) var now: Uptime = 1_000
    private(set) var epoch: LeaderEpoch = 1
    private(set) var log: [CoordinatorRecord] = []
    private(set) var writes: [CoordinatorWrite] = []
    private(set) var actions: [TransactionAction] = []
    private(set) var replies: [ReplyToken: TransactionReply] = [:]
    private(set) var markers: [WrittenMarker] = []
    private(set) var submitted = 0
    private var nextProducerID: Int64 = 100
    /// What a partition responds to a marker, if not success.
    var markerErrors: [TopicPartition: ErrorCode] = [:]
    var hasProducerIDs = true

    init(_ change: (inout TransactionSettings) -> Void = { _ in }) {
        var settings = TransactionSettings()
        change(&settings)
        self.settings = settings
        shard = TransactionCoordinatorShard(settings: settings, observer: observer) { [wall] in
            wall.milliseconds
        }
        take(shard.lead(epoch: epoch, now: now))
    }

    var metadata: TransactionMetadata? { shard.transactions["t"] }

    private func take(_ effects: TransactionCoordinatorShard.Effects) {
        writes += effects.writes
        actions += effects.actions
        for (token, reply) in effects.replies {
            let earlier = replies.updateValue(reply, forKey: token)
            expectNil(earlier, "one reply per request")
        }
    }

    // MARK: Single steps

    @discardableResult
    func submit(_ request: TransactionRequest, for id: String = "t") -> ReplyToken {
        let token = makeToken()
        take(shard.submit(request, for: id, token: token, now: now))
        return token
    }

    /// Holds commits, with one second to drain and three in all.
    func hold(_ id: UInt64) -> ReplyToken {
        let token = makeToken()
        take(
            shard.holdCommits(
                id,
                drainDeadline: now + 1_000,
                expiry: now + 3_000,
                token: token,
                now: now
            )
        )
        return token
    }

    /// Whether the hold was unbroken.
    func release(_ id: UInt64) -> Bool {
        let token = makeToken()
        take(shard.releaseCommits(id, token: token, now: now))
        return replies[token]?.code == ErrorCode.none
    }

    private func makeToken() -> ReplyToken {
        submitted += 1
        return ReplyToken(UInt64(submitted))
    }

    func append(_ record: CoordinatorRecord) {
        let origin = RecordOrigin(offset: Offset(Int64(log.count)))
        log.append(record)
        shard.replay(record, from: origin, isLoading: false)
    }

    /// Ends the oldest write; one that is reported as failed may still have been committed.
    func finishWrite(_ code: ErrorCode = .none, commits: Bool? = nil) {
        let write = writes.removeFirst()
        expectEqual(write.kind, .sequential)
        if commits ?? (code == .none) { for record in write.records { append(record) } }
        take(shard.appendFinished(write.id, code, now: now))
    }

    func performAction(at index: Int = 0) {
        switch actions.remove(at: index) {
        case .allocateProducerID(let id):
            nextProducerID += 1
            take(
                shard.producerIDAllocated(hasProducerIDs ? nextProducerID : nil, for: id, now: now)
            )
        case .writeMarkers(let id, let marker, _, let partitions):
            var codes: [TopicPartition: ErrorCode] = [:]
            for partition in partitions {
                codes[partition] = markerErrors[partition] ?? ErrorCode.none
                guard markerErrors[partition] == nil else { continue }
                markers.append(WrittenMarker(partition: partition, marker: marker))
            }
            take(shard.markersWritten(codes, for: id, now: now))
        }
    }

    func pass(_ milliseconds: Milliseconds) {
        now += milliseconds
        wall.milliseconds += milliseconds
        if shard.nextDeadline <= now { take(shard.expire(now: now)) }
    }

    func removeExpired() { take(shard.removeExpired(image: MetadataImage(), now: now)) }

    func replayed(_ records: [CoordinatorRecord]) -> TransactionCoordinatorShard {
        let fresh = TransactionCoordinatorShard(settings: settings, observer: observer) { [wall] in
            wall.milliseconds
        }
        for (offset, record) in records.enumerated() {
            fresh.replay(record, from: RecordOrigin(offset: Offset(Int64(offset))), isLoading: true)
        }
        return fresh
    }

    /// A new term, in which that many of the writes in flight turn out to be committed.
    func failOver(committing count: Int = 0, toSameNode: Bool = false) {
        take(shard.unload())
        for record in writes.prefix(count).flatMap(\.records) { append(record) }
        (writes, actions) = ([], [])
        if !toSameNode { shard = replayed(log) }
        epoch = LeaderEpoch(epoch.rawValue + 1)
        take(shard.lead(epoch: epoch, now: now))
    }

    // MARK: Whole requests

    /// Finishes every write and action, and those that follow from them.
    func settle() {
        while !writes.isEmpty || !actions.isEmpty {
            if writes.isEmpty { performAction() } else { finishWrite() }
        }
    }

    @discardableResult
    func call(_ request: TransactionRequest, for id: String = "t") throws -> TransactionReply {
        let token = submit(request, for: id)
        settle()
        return try unwrap(replies[token])
    }

    func initialize(_ id: String = "t", current: ProducerIdentity? = nil) throws -> ProducerIdentity
    {
        let request = TransactionRequest.initialize(
            timeoutMilliseconds: Self.timeout,
            current: current
        )
        return try unwrap(try call(request, for: id).producer)
    }

    /// A producer with an ongoing transaction in `a` and `b`.
    func begin(_ spoken: TransactionProtocol, epoch: Int16? = nil) throws -> ProducerIdentity {
        let producer = try epoch.map { try initialize(at: $0) } ?? initialize()
        try #require(try call(.add([Self.b, Self.a], producer, spoken)).code == ErrorCode.none)
        return producer
    }

    /// A producer whose id has been in use for that many epochs.
    func initialize(at epoch: Int16) throws -> ProducerIdentity {
        _ = try initialize()
        var aged = try unwrap(metadata)
        aged.producer.epoch = epoch
        append(TransactionRecords.record("t", aged))
        return aged.producer
    }

    func expectedMarkers(
        _ outcome: TransactionMarker.Outcome,
        _ producer: ProducerIdentity,
        in partitions: [TopicPartition] = [a, b]
    ) -> [WrittenMarker] {
        let marker = TransactionMarker(
            producer: producer,
            outcome: outcome,
            coordinatorEpoch: epoch
        )
        return partitions.map { WrittenMarker(partition: $0, marker: marker) }
    }
}

extension ProducerIdentity {
    var bumped: ProducerIdentity { ProducerIdentity(id: id, epoch: epoch + 1) }
}

extension TransactionProtocol {
    static let both: [TransactionProtocol] = [.original, .epochPerTransaction]

    /// The identity in the markers of a transaction that `producer` ends.
    func marking(_ producer: ProducerIdentity) -> ProducerIdentity {
        self == .original ? producer : producer.bumped
    }
}
