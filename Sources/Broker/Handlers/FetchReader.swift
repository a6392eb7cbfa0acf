import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import ObjectStorage
import Platform
import Synchronization

/// One fetch, from the first look to the last.
struct FetchReader {
    private let broker: BrokerServices
    private let client: ClientConnection
    private let budget: MemoryBudget
    private let charge: RecordsCharge
    private let plan: FetchPlan
    private let maxBytes: Int
    private let minBytes: Int
    private let deadline: Int64
    private(set) var results: [FetchResult]
    /// The partitions that exist, as places in `plan.partitions`, in the client's order.
    private var known: [Int] = []
    /// The same by the loop of their shard.
    private var byLoop: [(loop: Int, places: [Int])] = []

    private let mayFollow: Bool
    /// Of a consumer that may be sent to a follower, but for the partitions at these places.
    private let rack: String?
    /// Followers that lack the consumer's listener.
    private let unreachable: [Int32]
    private var servedHere: Set<Int> = []
    /// From its first wait for records on, its downloads go before those of fetches that do not wait.
    private var waits = false

    init(
        broker: BrokerServices,
        request: FetchRequest,
        plan: FetchPlan,
        context: RequestContext,
        charge: RecordsCharge,
        mayFollow: Bool
    ) {
        self.mayFollow = mayFollow
        rack = mayFollow && !request.rackId.isEmpty ? request.rackId : nil
        unreachable =
            rack == nil ? [] : ClientAddresses(for: context.client, on: broker).unreachable
        self.broker = broker
        let client = context.client
        self.client = client
        budget = context.budget
        self.charge = charge
        self.plan = plan
        maxBytes = min(max(0, Int(request.maxBytes)), broker.settings.fetchMaxBytes)
        minBytes = min(Int(request.minBytes), maxBytes)
        deadline =
            client.loop.clock.monotonicNanoseconds + .milliseconds(Int64(max(0, request.maxWaitMs)))
        results = plan.partitions.map { _ in FetchResult(outcome: ReadOutcome(error: .none)) }
        let image = broker.image
        for (place, partition) in plan.partitions.enumerated() {
            switch FetchReader.locate(partition, byID: plan.usesTopicIDs, in: image) {
            case .success(let found):
                results[place].topic = found.name
                results[place].groupID = found.groupID
                let loop = Placement.loop(of: found.groupID, of: broker.shards.count)
                known.append(place)
                if let index = byLoop.firstIndex(where: { $0.loop == loop }) {
                    byLoop[index].places.append(place)
                } else {
                    byLoop.append((loop, [place]))
                }
            case .failure(let problem):
                results[place].outcome = ReadOutcome(error: problem.code)
            }
        }
        if rack != nil { findServedHere() }
    }

    private mutating func findServedHere() {
        let now = client.loop.clock.monotonicNanoseconds
        client.referrals.withLock { referrals in
            for (place, partition) in plan.partitions.enumerated() {
                let group = results[place].groupID
                if !referrals.mayRefer(group, at: partition.fetchOffset, now: now) {
                    servedHere.insert(place)
                }
            }
        }
    }

    func rememberReferrals() {
        guard rack != nil else { return }
        // Who asks again where there was nothing yet has not been sent in vain.
        let referred = results.indices.filter {
            let outcome = results[$0].outcome
            let end = plan.isReadCommitted ? outcome.lastStableOffset : outcome.highWatermark
            return outcome.preferredReplica != nil && plan.partitions[$0].fetchOffset < end
        }
        guard !referred.isEmpty else { return }
        let now = client.loop.clock.monotonicNanoseconds
        client.referrals.withLock { referrals in
            for place in referred {
                let offset = plan.partitions[place].fetchOffset
                referrals.refer(results[place].groupID, at: offset, now: now)
            }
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
            let image = broker.image
            guard let partition = image.partition(ofGroup: results[place].groupID),
                let found = broker.leadership(of: partition, in: image),
                found.leader != broker.nodeID, found.epoch >= 0
            else { continue }
            results[place].outcome.leader = KnownLeader(id: found.leader, epoch: found.epoch)
        }
    }

    private struct Unknown: Error { let code: ErrorCode }

    private static func locate(
        _ partition: FetchPlan.Partition,
        byID: Bool,
        in image: MetadataImage
    ) -> Result<(name: String, groupID: UInt64), Unknown> {
        let topic = byID ? image.topic(partition.topicID) : image.topic(partition.topic)
        guard let topic else {
            return .failure(Unknown(code: byID ? .unknownTopicId : .unknownTopicOrPartition))
        }
        guard partition.index >= 0, Int(partition.index) < topic.partitions.count else {
            return .failure(Unknown(code: .unknownTopicOrPartition))
        }
        return .success((topic.name, topic.partitions[Int(partition.index)].groupID))
    }

    private func id(_ place: Int) -> TopicPartition {
        TopicPartition(topic: results[place].topic, partition: plan.partitions[place].index)
    }

    /// Reads until there is enough, something is wrong that the client must know, time is up, or
    /// nobody is there any more.
    mutating func read() async {
        await readOnce()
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
                guard now < deadline, !budget.isExhausted else { return }
                await waitForRecords(atMost: min(deadline - now, Self.longestWait))
            }
            await readOnce()
            // All there is was read again for what has come: not for every commit.
            if !isEnough && !isNothing { await client.loop.sleep(nanoseconds: Self.pause) }
        }
    }

    private static let pause = Int64.milliseconds(5)
    /// After this a waiting fetch checks again whether the node needs its memory.
    private static let longestWait = Int64.seconds(1)
    /// Then it is answered without records, whatever it would wait for: a client that has stopped
    /// reading does not ask again, and so leaves the queue to those that do.
    private static let memoryTimeout = Int64.milliseconds(500)

    private func waitForMemory(atMost nanoseconds: Int64) async {
        let signal = FetchSignal()
        charge.pool.notify(signal)
        await client.wait(for: signal, atMost: nanoseconds)
        charge.pool.forget(signal)
    }

    /// Drops the records found so far: they are read again afterwards.
    private mutating func waitForRecords(atMost nanoseconds: Int64) async {
        let signal = FetchSignal()
        await register(signal)
        waits = true
        // What was committed between the look and the registration has woken nobody.
        await readOnce()
        if !isEnough && !lacksMemory {
            dropRecords()
            // A download goes on into the cache if the fetch ends first.
            let downloads = results.compactMap(\.outcome.download)
            let tokens = downloads.map { $0.notify { signal.fire() } }
            await client.wait(for: signal, atMost: nanoseconds)
            for (download, token) in zip(downloads, tokens) { download.forget(token) }
        }
        await unregister(signal)
    }

    private var isNothing: Bool { results.allSatisfy(\.outcome.records.isEmpty) }

    private var lacksMemory: Bool { results.contains { $0.outcome.omission == .noMemory } }

    /// As in Kafka, a partition that does not exist does not end the wait for those that do.
    private var isEnough: Bool {
        var bytes = 0
        for place in known {
            if results[place].outcome.mustBeTold { return true }
            bytes += results[place].outcome.records.count
        }
        // Even a fetch that never waits for records waits for memory, or its client would spin.
        if lacksMemory { return bytes > 0 }
        return bytes >= minBytes || known.isEmpty || results.contains { $0.outcome.isFinal }
    }

    private mutating func dropRecords() {
        for place in known { results[place].outcome.records = ByteRope() }
        charge.releaseAll()
    }

    private func item(_ place: Int) -> ReadItem {
        let partition = plan.partitions[place]
        return ReadItem(
            partition: id(place),
            groupID: results[place].groupID,
            offset: partition.fetchOffset,
            maxBytes: partition.maxBytes,
            currentLeaderEpoch: partition.currentLeaderEpoch,
            lastFetchedEpoch: partition.lastFetchedEpoch,
            mayFollow: mayFollow,
            rack: servedHere.contains(place) ? nil : rack,
            unreachable: unreachable,
            isReadCommitted: plan.isReadCommitted,
            waits: waits
        )
    }

    /// Serves the partitions in the client's order, in one call per loop where the limits do not bind.
    private mutating func readOnce() async {
        dropRecords()
        let limit = min(maxBytes, charge.pool.share)
        for (loop, places) in byLoop {
            let (shard, items) = (broker.shards[loop], places.map(item))
            let outcomes: [ReadOutcome]
            if byLoop.count == 1 {
                outcomes = await shard.read(
                    items,
                    maxBytes: limit,
                    mustReturnOne: true,
                    charging: charge
                )
            } else {
                let share = limit / byLoop.count
                outcomes = await shard.readAhead(items, maxBytes: share, charging: charge)
            }
            for (place, outcome) in zip(places, outcomes) { results[place].outcome = outcome }
        }
        if byLoop.count > 1 { await completeInOrder(within: limit) }
    }

    /// Keeps what was read ahead where it fits, and reads the other partitions one by one.
    private mutating func completeInOrder(within limit: Int) async {
        var space = ResponseSpace(bytes: limit)
        for place in known {
            var outcome = results[place].outcome
            let isBatchTooLarge = outcome.records.isEmpty && outcome.isFinal
            guard outcome.omission == .deferred || isBatchTooLarge || !outcome.records.isEmpty
            else { continue }
            let item = self.item(place)
            if outcome.omission == .deferred || outcome.records.count > space.bytes
                || isBatchTooLarge && space.mustReturnOne
            {
                charge.release(outcome.records)
                (outcome.records, outcome.isFinal) = (ByteRope(), true)
                if !space.isUsedUp {
                    let loop = Placement.loop(of: item.groupID, of: broker.shards.count)
                    outcome = await broker.shards[loop].read(
                        [item],
                        maxBytes: space.bytes,
                        mustReturnOne: space.mustReturnOne,
                        charging: charge
                    )[0]
                }
                results[place].outcome = outcome
            }
            space.take(outcome, of: item)
        }
    }

    private func register(_ signal: FetchSignal) async {
        for (loop, places) in byLoop {
            await broker.shards[loop].notify(signal, of: places.map(id))
        }
    }

    private func unregister(_ signal: FetchSignal) async {
        for (loop, places) in byLoop {
            await broker.shards[loop].forget(signal, of: places.map(id))
        }
    }
}

extension ReadOutcome {
    /// Whether there is something in it beside records.
    var mustBeTold: Bool { error != .none || diverging != nil || preferredReplica != nil }
}
