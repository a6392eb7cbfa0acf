import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import ObjectStorage
import Partitions
import Platform
import Synchronization

/// Reads the fetches of one connection, one at a time, each from the first look to the last.
///
/// Its arrays keep their memory from one fetch to the next, so that a steady fetch allocates none.
struct FetchReader {
    private let cache: MetadataCache
    /// The most record bytes of a response, whatever its request allows.
    private let fetchMaxBytes: Int
    private let client: ClientConnection
    private let budget: MemoryBudget
    private let charge: RecordsCharge
    private let signal: Signal
    private let timeout: FetchTimeout
    private let shards: FetchFanOut

    private var referrals = Referrals()
    private var plan = FetchPlan()
    private var maxBytes = 0
    private var minBytes = 0
    private var deadline: Int64 = 0
    private(set) var results: [FetchResult] = []
    /// The partitions that exist, as places in `plan.partitions`, in the client's order.
    private var known: [Int] = []

    private var mayFollow = false
    /// Of a consumer that may be sent to a follower, but for the partitions at these places.
    private var rack: String?
    /// Followers that lack the consumer's listener.
    private var unreachable: [Int32] = []
    private var servedHere: Set<Int> = []
    /// From its first wait for records on, its downloads go before those of fetches that do not wait.
    private var waits = false

    /// `signal` ends a wait for records; the connection's end must fire it.
    init(
        cache: MetadataCache,
        fetchMaxBytes: Int,
        client: ClientConnection,
        budget: MemoryBudget,
        signal: Signal
    ) {
        self.cache = cache
        self.fetchMaxBytes = fetchMaxBytes
        self.client = client
        self.budget = budget
        self.signal = signal
        charge = RecordsCharge(to: budget)
        timeout = FetchTimeout(firing: signal, on: client.loop)
        shards = FetchFanOut(to: cache.shards, from: client.loop, signal: signal, charge: charge)
    }

    /// Begins a fetch; ``end()`` must follow before the next.
    mutating func begin(_ request: FetchRequest, plan: FetchPlan, mayFollow: Bool) {
        self.plan = plan
        self.mayFollow = mayFollow
        rack = mayFollow && !request.rackId.isEmpty ? request.rackId : nil
        unreachable = rack == nil ? [] : ClientAddresses(for: client, in: cache).unreachable
        maxBytes = min(max(0, Int(request.maxBytes)), fetchMaxBytes)
        minBytes = min(Int(request.minBytes), maxBytes)
        deadline =
            client.loop.clock.monotonicNanoseconds + .milliseconds(Int64(max(0, request.maxWaitMs)))
        waits = false
        results.reserveCapacity(plan.partitions.count)
        known.reserveCapacity(plan.partitions.count)
        let image = cache.image
        for (place, partition) in plan.partitions.enumerated() {
            switch FetchReader.locate(partition, byID: plan.usesTopicIDs, in: image) {
            case .success(let groupID):
                results.append(FetchResult(groupID: groupID, outcome: ReadOutcome(error: .none)))
                known.append(place)
            case .failure(let problem):
                results.append(FetchResult(outcome: ReadOutcome(error: problem.code)))
            }
        }
        if rack != nil { findServedHere() }
    }

    /// Releases the records and their charge; call it once the connection counts the response.
    mutating func end() {
        charge.releaseAll()
        plan = FetchPlan()
        rack = nil
        servedHere = []
        shards.end()
        results.emptyForNextFetch()
        known.emptyForNextFetch()
    }

    private mutating func findServedHere() {
        let now = client.loop.clock.monotonicNanoseconds
        for (place, partition) in plan.partitions.enumerated() {
            let group = results[place].groupID
            if !referrals.mayRefer(group, at: partition.fetchOffset, now: now) {
                servedHere.insert(place)
            }
        }
    }

    /// Counts the records of the response as fetched.
    func countTraffic() {
        for place in known where results[place].outcome.recordBytes > 0 {
            guard let (traffic, offsets) = results[place].outcome.source else { continue }
            traffic.fetched(records: offsets, bytes: results[place].outcome.records.count)
        }
    }

    mutating func rememberReferrals() {
        guard rack != nil else { return }
        // Who asks again where there was nothing yet has not been sent in vain.
        let referred = results.indices.filter {
            let outcome = results[$0].outcome
            let end = plan.isReadCommitted ? outcome.lastStableOffset : outcome.highWatermark
            return outcome.preferredReplica != nil && plan.partitions[$0].fetchOffset < end
        }
        guard !referred.isEmpty else { return }
        let now = client.loop.clock.monotonicNanoseconds
        for place in referred {
            let offset = plan.partitions[place].fetchOffset
            referrals.refer(results[place].groupID, at: offset, now: now)
        }
    }

    /// Names the leaders of partitions that were asked of the wrong node (KIP-951), or, for a client
    /// that does not know of that, none.
    mutating func nameLeaders(_ isUnderstood: Bool) {
        for place in known where results[place].outcome.error != .none {
            guard isUnderstood else {
                results[place].outcome.leader = nil
                continue
            }
            let outcome = results[place].outcome
            guard outcome.error == .notLeaderOrFollower, outcome.leader == nil else { continue }
            // No replica here knows better than the metadata.
            let image = cache.image
            guard let partition = image.partition(ofGroup: results[place].groupID),
                let found = cache.leadership(of: partition, in: image),
                found.leader != cache.nodeID
            else { continue }
            results[place].outcome.leader = KnownLeader(id: found.leader, epoch: found.epoch)
        }
    }

    private struct Unknown: Error { let code: ErrorCode }

    private static func locate(
        _ partition: FetchPlan.Partition,
        byID: Bool,
        in image: MetadataImage
    ) -> Result<UInt64, Unknown> {
        let topic = byID ? image.topic(partition.topicID) : image.topic(partition.topic)
        guard let topic else {
            return .failure(Unknown(code: byID ? .unknownTopicId : .unknownTopicOrPartition))
        }
        guard partition.index >= 0, Int(partition.index) < topic.partitions.count else {
            return .failure(Unknown(code: .unknownTopicOrPartition))
        }
        return .success(topic.partitions[Int(partition.index)].groupID)
    }

    /// Reads until there is enough, something is wrong that the client must know, time is up, or
    /// nobody is there any more.
    mutating func read() async {
        await readOnce(registration)
        var memoryDeadline: Int64?
        while !isEnough && !client.hasEnded {
            let now = client.loop.clock.monotonicNanoseconds
            if lacksMemory {
                let end = memoryDeadline ?? now + Self.memoryTimeout
                memoryDeadline = end
                guard now < end else { return }
                await waitForMemory(atMost: end - now)
            } else {
                // A request that only waits must not keep others from being read.
                let hasGap = results.contains { $0.outcome.isGap }
                let end = hasGap ? deadline + Self.gapDelay : deadline
                guard now < end, !budget.isExhausted else { return }
                // A shard has not registered if its records seemed enough, and then did not fit.
                if mustPromoteDownloads || !shards.isRegistered {
                    waits = true
                    await readOnce(.always)
                    continue
                }
                await waitForRecords(until: min(end, now + Self.longestWait))
            }
            await readOnce(registration)
            // Pause, so that not every commit causes a full read.
            if !isEnough && !isNothing { await client.loop.sleep(nanoseconds: Self.pause) }
        }
    }

    private static let pause = Int64.milliseconds(5)
    /// Lets a gap batch alone arrive after the client's own deadline.
    ///
    /// A client rounds its wait down. Before its deadline, kafka-go takes such a batch to mean offset 1.
    private static let gapDelay = Int64.milliseconds(2)
    /// After this a waiting fetch checks again whether the node needs its memory.
    private static let longestWait = Int64.seconds(1)
    /// Then it is answered without records, whatever it would wait for: a client that has stopped
    /// reading does not ask again, and so leaves the queue to those that do.
    private static let memoryTimeout = Int64.milliseconds(500)

    private func waitForMemory(atMost nanoseconds: Int64) async {
        let signal = Signal()
        charge.pool.notify(signal)
        await client.wait(for: signal, atMost: nanoseconds)
        charge.pool.forget(signal)
    }

    /// Whether downloads were started for a fetch that does not wait, and it is about to.
    private var mustPromoteDownloads: Bool {
        !waits && results.contains { $0.outcome.download != nil }
    }

    /// Drops the records found so far: they are read again afterwards.
    private mutating func waitForRecords(until end: Int64) async {
        waits = true
        dropRecords()
        // A download goes on into the cache if the fetch ends first.
        var downloads: [(completion: DownloadCompletion, token: Int)] = []
        for place in known {
            guard let download = results[place].outcome.download else { continue }
            downloads.append((download, download.notify { [signal] in signal.fire() }))
        }
        timeout.start(until: end)
        await signal.wait()
        timeout.stop()
        for download in downloads { download.completion.forget(download.token) }
    }

    private var isNothing: Bool { results.allSatisfy { $0.outcome.recordBytes == 0 } }

    private var lacksMemory: Bool { results.contains { $0.outcome.omission == .noMemory } }

    /// As in Kafka, a partition that does not exist does not end the wait for those that do.
    private var isEnough: Bool {
        var bytes = 0
        for place in known {
            if results[place].outcome.mustBeTold { return true }
            bytes += results[place].outcome.recordBytes
        }
        // Even a fetch that never waits for records waits for memory, or its client would spin.
        if lacksMemory { return bytes > 0 }
        return bytes >= minBytes || known.isEmpty || results.contains { $0.outcome.isFinal }
    }

    private mutating func dropRecords() {
        for place in known { results[place].outcome.records = ByteRope() }
        charge.releaseAll()
    }

    private func item(_ place: Int, _ mode: ReadMode) -> ReadItem {
        let partition = plan.partitions[place]
        return ReadItem(
            groupID: results[place].groupID,
            offset: partition.fetchOffset,
            maxBytes: partition.maxBytes,
            mode: mode,
            currentLeaderEpoch: partition.currentLeaderEpoch,
            lastFetchedEpoch: partition.lastFetchedEpoch,
            mayFollow: mayFollow,
            rack: servedHere.contains(place) ? nil : rack,
            unreachable: unreachable,
            isReadCommitted: plan.isReadCommitted,
            waits: waits
        )
    }

    private var registration: ShardFetch.Registration {
        let mayWait = minBytes > 0 && client.loop.clock.monotonicNanoseconds < deadline
        return mayWait ? .unlessEnough(minBytes: minBytes) : .cancel
    }

    /// Serves the partitions in the client's order; in one round if all is in memory and fits.
    private mutating func readOnce(_ registration: ShardFetch.Registration) async {
        dropRecords()
        // This may undo the signal of the connection's end, which is checked before each wait.
        signal.reset()
        let limit = min(maxBytes, charge.pool.share)
        var space = ResponseSpace(bytes: limit)
        let mode: ReadMode = known.count > 1 ? .ahead(bytes: limit) : .inOrder(space)
        for place in known { shards.add(item(place, mode), at: place, of: known.count) }
        await shards.read(registration)
        takeOutcomes()
        guard known.count > 1 else { return }
        for (position, place) in known.enumerated() {
            if mustRead(place, within: space) {
                dropRecords(at: place)
                if space.isUsedUp {
                    results[place].outcome.isFinal = true
                } else {
                    planRound(from: position, within: space)
                    await shards.read(.unchanged)
                    takeOutcomes()
                }
            }
            space.take(results[place].outcome, partitionMaxBytes: plan.partitions[place].maxBytes)
        }
    }

    /// Whether what was read ahead differs from what a read in order would give.
    private func mustRead(_ place: Int, within space: ResponseSpace) -> Bool {
        if case .deferred = results[place].outcome.omission { return true }
        let count = results[place].outcome.records.count
        let isBatchTooLarge = count == 0 && results[place].outcome.isFinal
        return count > space.bytes || isBatchTooLarge && space.mustReturnOne
    }

    /// The partition whose turn it is, and the deferred ones after it that fit even if all before
    /// them take what they expect.
    private func planRound(from position: Int, within space: ResponseSpace) {
        let first = known[position]
        shards.add(item(first, .inOrder(space)), at: first, of: 1)
        guard case .deferred(let expected) = results[first].outcome.omission else { return }
        var free = space.bytes - expected
        for place in known[(position + 1)...] {
            free -= results[place].outcome.records.count
            guard case .deferred(let bytes) = results[place].outcome.omission else { continue }
            guard bytes > 0, bytes <= free else { return }
            free -= bytes
            shards.add(item(place, .overlapping(bytes: bytes)), at: place, of: 1)
        }
    }

    private mutating func takeOutcomes() {
        let shards = self.shards
        shards.drain { place, item, outcome in
            results[place].outcome = outcome
            // A batch that is larger than expected may still be within the limits.
            if case .overlapping(let bytes) = item.mode, bytes < item.maxBytes,
                outcome.records.isEmpty, outcome.isFinal
            {
                results[place].outcome.omission = .deferred(bytes: item.maxBytes)
            }
        }
    }

    private mutating func dropRecords(at place: Int) {
        charge.release(results[place].outcome.records)
        results[place].outcome.records = ByteRope()
    }
}
