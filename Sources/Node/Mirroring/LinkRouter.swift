import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import NodeCore
import Partitions
import Platform
import Synchronization

/// Assigns each of one loop's partitions of a link to the fetcher for its leader at the source;
/// confined to that loop.
///
/// A partition returns here after any error, so an error in one partition delays no other.
final class LinkRouter: @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private typealias Lookup = KafkaClient.OffsetLookup

    /// Also lets the partitions that are elected together share one lookup.
    private static let interval = Nanoseconds.milliseconds(50)

    /// Lookups go to the source's brokers in turn, and not all of them stay outdated this long.
    private static let longestOutdated = Nanoseconds.seconds(120)

    let link: KafkaUUID
    let shard: PartitionShard
    let environment: MirrorEnvironment
    private let limiter: LogLimiter
    /// Each is either in `waiting` or with the fetcher at its address.
    private var members: [TopicPartition: (mirror: PartitionMirror, address: SocketAddress?)] = [:]
    private var waiting: Set<TopicPartition> = []
    /// The partitions in `waiting` whose leaders are being asked for offsets.
    private var lookingUp: Set<TopicPartition> = []
    private let audits = AuditQueue()
    private var fetchers: [SocketAddress: BrokerFetcher] = [:]
    private var isRouting = false
    /// The source stays reachable through these while its bootstrap brokers are down.
    private var knownBrokers: [SocketAddress] = []
    /// The link's addresses and credentials at the time when ``knownBrokers`` were learned.
    private var access: (bootstrap: [BrokerEndpoint], credentials: String?) = ([], nil)
    private var lookups = 0

    init(link: KafkaUUID, shard: PartitionShard, environment: MirrorEnvironment) {
        self.link = link
        self.shard = shard
        self.environment = environment
        limiter = LogLimiter(every: .seconds(60), clock: shard.loop.clock)
    }

    var isEmpty: Bool { members.isEmpty }

    private var now: MonotonicTime { shard.loop.clock.monotonic }

    // MARK: Members

    func add(_ mirror: PartitionMirror) {
        shard.loop.preconditionInEventLoop()
        let id = mirror.id
        if let failure = mirror.source.failure {
            preconditionFailure("\(id) is fetched again without a resume, after: \(failure)")
        }
        guard members[id]?.mirror !== mirror else { return }
        // An old entry belongs to a deleted topic of the same name.
        if let old = members[id]?.mirror { remove(old) }
        environment.changes.add(1, ordering: .relaxed)
        members[id] = (mirror, nil)
        waiting.insert(id)
        guard !isRouting else { return }
        isRouting = true
        Task(executorPreference: shard.loop) { await self.run() }
    }

    func remove(_ mirror: PartitionMirror) {
        shard.loop.preconditionInEventLoop()
        let id = mirror.id
        guard members[id]?.mirror === mirror else { return }
        environment.changes.add(1, ordering: .relaxed)
        let address = members.removeValue(forKey: id)?.address
        if waiting.remove(id) != nil {
            precondition(address == nil, "\(id) both waits and is fetched")
            return
        }
        guard let address, let fetcher = fetchers[address] else {
            preconditionFailure("\(id) neither waits nor has a fetcher")
        }
        fetcher.remove(id)
        if fetcher.isEmpty { fetchers.removeValue(forKey: address)?.stop() }
    }

    /// Has the next fetch examine the mirror, although the source may have nothing new for it.
    func activate(_ mirror: PartitionMirror) {
        members[mirror.id]?.address.flatMap { fetchers[$0] }?.activate(mirror.id)
    }

    /// Whether this node, not the source, delays the mirror's next fetch.
    func holdsBack(_ mirror: PartitionMirror) -> Bool {
        members[mirror.id]?.address.flatMap { fetchers[$0] }?.isWaitingForTurn == true
    }

    /// Whether the source has advertised the address to the link's present login.
    func lists(_ address: SocketAddress) -> Bool { knownBrokers.contains(address) }

    func audit(_ mirror: PartitionMirror) { audits.add(mirror, for: self) }

    func warn(_ message: String, _ mirror: PartitionMirror, _ reason: String) {
        limiter.limited { _ in
            environment.log.warning(message, ["partition": "\(mirror.id)", "reason": reason])
        }
    }

    func postpone(_ mirror: PartitionMirror, because reason: String, isRoutine: Bool = false) {
        guard members[mirror.id]?.mirror === mirror else { return }
        // The first retry is at once, and usually follows a leader that has moved.
        if !isRoutine, mirror.source.retryAt > now - .seconds(5) {
            warn("a link is delayed", mirror, reason)
        }
        CoverageMark.mirrorPostponed.hit()
        // Activate first: leaving the idle state counts as a response, which would undo the
        // postponement.
        activate(mirror)
        mirror.source.postpone(reason, isRoutine: isRoutine, at: now)
        remove(mirror)
        add(mirror)
    }

    func suspect(_ mirror: PartitionMirror, of failure: MirrorFailure) {
        guard members[mirror.id]?.mirror === mirror else { return }
        activate(mirror)
        mirror.source.suspect(failure, logEnd: mirror.end, at: now)
        guard mirror.source.failure == nil else { return fail(mirror, with: failure) }
        mirror.source.needsProbe =
            failure.kind == .truncated
            && mirror.lineage.mayPassLoss(leaderEpoch: mirror.source.leaderEpoch)
        remove(mirror)
        add(mirror)
    }

    func fail(_ mirror: PartitionMirror, with failure: MirrorFailure) {
        guard members[mirror.id]?.mirror === mirror else { return }
        mirror.source.fail(with: failure)
        remove(mirror)
        CoverageMark.mirrorFailed.hit()
        if failure.kind == .truncated || failure.kind == .restored {
            mirror.lineage.sourceDiverged()
        }
        environment.log.error(
            "a mirrored partition has failed, and keeps its copied records",
            ["partition": "\(mirror.id)", "reason": failure.description]
        )
    }

    private func isWaiting(_ mirror: PartitionMirror) -> Bool {
        waiting.contains(mirror.id) && members[mirror.id]?.mirror === mirror
    }

    // MARK: Lookups

    private func run() async {
        while !waiting.isEmpty {
            await shard.loop.sleep(for: Self.interval)
            let now = now
            let due = waiting.subtracting(lookingUp).compactMap { members[$0]?.mirror }
                .filter { $0.source.retryAt <= now }.sorted { $0.id < $1.id }
            guard !due.isEmpty else { continue }
            do {
                let client = try await makeClient()
                defer { client.close() }
                try await route(due, with: client)
            } catch {
                var cloned: Set<KafkaUUID> = []
                if case .otherCluster = error { cloned = await topicIDsOfOtherCluster(due) }
                for mirror in due where isWaiting(mirror) {
                    mirror.source.outdatedSince = nil
                    if cloned.contains(mirror.topic.sourceTopicID) {
                        let reason = "the source was restored or copied under another cluster ID"
                        suspect(mirror, of: MirrorFailure(.replaced, reason))
                    } else {
                        postpone(mirror, because: "\(error)")
                    }
                }
            }
        }
        isRouting = false
    }

    /// Another cluster at the source's addresses is only a delay, unless it also has the source's
    /// topics.
    ///
    /// After an error the set is empty, and the caller reports the delay and tries again.
    private func topicIDsOfOtherCluster(_ mirrors: [PartitionMirror]) async -> Set<KafkaUUID> {
        guard let checked = try? await makeClient() else { return [] }
        var settings = checked.settings
        settings.check = nil
        let client = ClusterClient(bootstrap: checked.bootstrap, settings, on: shard.loop)
        defer { client.close() }
        guard let metadata = try? await client.refresh(Set(mirrors.map(\.id.topic)).sorted()) else {
            return []
        }
        // The source itself may have come back meanwhile, and be the one that has responded.
        defer { checked.close() }
        guard (try? await checked.refresh([])) == nil else { return [] }
        return Set(metadata.topics.map(\.topicId)).subtracting([.zero])
    }

    /// Each lookup begins at another broker: one may hang, or have outdated metadata.
    ///
    /// A bootstrap address that the source no longer lists may be down, so it comes last.
    func makeClient() async throws(ClientError) -> ClusterClient {
        let given = try await environment.sources.client(for: link, on: shard.loop)
        given.close()
        // New credentials must not be sent to hosts that were learned with the old ones.
        if let now = shard.localNode.published.read({ $0.links[link] }),
            now.bootstrap != access.bootstrap || now.credentials != access.credentials
        {
            (access, knownBrokers) = ((now.bootstrap, now.credentials), [])
        }
        let live = knownBrokers.isEmpty ? given.bootstrap : knownBrokers
        let first = lookups % live.count
        lookups += 1
        var settings = given.settings
        settings.retryTimeout = 0
        return ClusterClient(
            bootstrap: Array(live[first...] + live[..<first])
                + given.bootstrap.filter { !live.contains($0) },
            settings,
            on: shard.loop
        )
    }

    private func route(
        _ mirrors: [PartitionMirror],
        with client: ClusterClient
    ) async throws(ClientError) {
        let metadata = try await client.refresh(Set(mirrors.map(\.id.topic)).sorted())
        let brokers = client.routes.brokers
        knownBrokers = brokers.sorted { $0.key < $1.key }.map(\.value)
        // Before version 9 a leader's epoch may be stale for good (KAFKA-9212).
        let hasEpochs = try await client.version(of: MetadataRequest.self) >= 9
        let topics = Dictionary(
            metadata.topics.map { ($0.name ?? "", SourceTopic($0, hasEpochs: hasEpochs)) }
        ) { $1 }
        var led: [SocketAddress: [PartitionMirror]] = [:]
        for mirror in mirrors where isWaiting(mirror) {
            guard let address = leader(of: mirror, in: topics[mirror.id.topic], brokers) else {
                continue
            }
            if isReady(mirror) {
                assign(mirror, to: address, client.settings)
            } else {
                led[address, default: []].append(mirror)
            }
        }
        // A task for each leader, so that one that hangs holds up only its own partitions.
        for (address, mirrors) in led.sorted(by: { $0.value[0].id < $1.value[0].id }) {
            lookingUp.formUnion(mirrors.map(\.id))
            Task(executorPreference: shard.loop) {
                await self.locate(mirrors, at: address, with: client)
            }
        }
    }

    private func locate(
        _ mirrors: [PartitionMirror],
        at address: SocketAddress,
        with client: ClusterClient
    ) async {
        defer {
            client.close()
            lookingUp.subtract(mirrors.map(\.id))
        }
        do {
            for mirror in mirrors where mirror.source.needsProbe && isWaiting(mirror) {
                try await probe(mirror, with: client)
            }
            let unplaced = mirrors.filter { !isPlaced($0) }
            if !unplaced.isEmpty { try await lookUpOffsets(of: unplaced, with: client) }
            for mirror in mirrors where isWaiting(mirror) && isReady(mirror) {
                assign(mirror, to: address, client.settings)
            }
        } catch {
            for mirror in mirrors where isWaiting(mirror) { postpone(mirror, because: "\(error)") }
        }
    }

    private func assign(
        _ mirror: PartitionMirror,
        to address: SocketAddress,
        _ settings: ClientSettings
    ) {
        shard.loop.preconditionInEventLoop()
        precondition(isWaiting(mirror), "\(mirror.id) goes to \(address), but does not wait")
        let fetcher = fetchers[address] ?? BrokerFetcher(address, settings, for: self)
        fetchers[address] = fetcher
        environment.changes.add(1, ordering: .relaxed)
        waiting.remove(mirror.id)
        members[mirror.id]?.address = address
        fetcher.add(mirror)
    }

    /// Lets the mirror continue if its source has only lost cached records.
    private func probe(
        _ mirror: PartitionMirror,
        with client: ClusterClient
    ) async throws(ClientError) {
        let position = mirror.position(at: mirror.end)
        do {
            if mirror.lineage.mayPassLoss(leaderEpoch: position.leaderEpoch),
                let lost = try await LossProbe(client: client, position: position).lostOffsets()
            {
                guard isWaiting(mirror), mirror.position(at: mirror.end) == position else { return }
                try mirror.lineage.sourceLost(lost, leaderEpoch: position.leaderEpoch)
                mirror.source.forgetFailure()
                CoverageMark.mirrorPassedLoss.hit()
                let reason = "it skips \(lost.count) copied offsets from \(lost.lowerBound) on"
                warn("the source has lost cached records, which the mirror keeps", mirror, reason)
            }
            mirror.source.needsProbe = false
        } catch let error as ClientError where error.code == nil {
            // The broker's other partitions would each wait for the same timeout.
            throw error
        } catch {
            postpone(mirror, because: "\(error)")
        }
    }

    private func isReady(_ mirror: PartitionMirror) -> Bool {
        isPlaced(mirror) && !mirror.source.needsProbe
    }

    private func isPlaced(_ mirror: PartitionMirror) -> Bool {
        mirror.nextOffset != nil && mirror.source.placement != .outOfRange
    }

    private func leader(
        of mirror: PartitionMirror,
        in topic: SourceTopic?,
        _ brokers: [Int32: SocketAddress]
    ) -> SocketAddress? {
        let (id, expected) = (mirror.id, mirror.topic.sourceTopicID)
        let code = topic?.errorCode ?? ErrorCode.unknownTopicOrPartition.rawValue
        guard let topic, code == 0 else {
            postpone(mirror, because: "the source's topic: \(ClientError.name(of: code))")
            return nil
        }
        guard expected == .zero || topic.id == .zero || topic.id == expected else {
            let reason =
                "the source's topic was re-created: its ID is \(topic.id), not \(expected)"
            suspect(mirror, of: MirrorFailure(.recreated, reason))
            return nil
        }
        guard let found = topic.partitions[id.partition], let address = brokers[found.leaderId]
        else {
            postpone(mirror, because: "the partition has no leader at the source")
            return nil
        }
        // A deposed leader would report a log that ends before ours.
        let epoch = LeaderEpoch(found.leaderEpoch)
        let copied = mirror.writer.checkpoint?.sourceEpoch ?? -1
        guard epoch < 0 || epoch >= copied else {
            let reason =
                "the source's leader has epoch \(epoch), but records of epoch \(copied)"
                + " were copied: its metadata is outdated, or it has lost data"
            let since = mirror.source.outdatedSince ?? now
            mirror.source.outdatedSince = since
            if now - since < Self.longestOutdated {
                postpone(mirror, because: reason)
            } else {
                suspect(mirror, of: MirrorFailure(.truncated, reason))
            }
            return nil
        }
        (mirror.source.leaderEpoch, mirror.source.outdatedSince) = (epoch, nil)
        return address
    }

    /// Finds where new copies begin, and why fetches were out of range.
    private func lookUpOffsets(
        of mirrors: [PartitionMirror],
        with client: ClusterClient
    ) async throws(ClientError) {
        func lookUp(
            _ position: Lookup.Position,
            _ wanted: [PartitionMirror]
        ) async throws(ClientError) -> Lookup.Results {
            try await Lookup(position, in: client).results(of: wanted.map(\.id))
        }
        let starts = try await lookUp(.earliest, mirrors)
        // Read before the search by time, so that no record falls between an empty result and this
        // end.
        let ends = try await lookUp(.latest, mirrors)
        let timed = mirrors.filter { !$0.hasBegun && $0.topic.startTime != nil }
        var found: Lookup.Results = [:]
        if let time = timed.first?.topic.startTime { found = try await lookUp(.time(time), timed) }
        for mirror in mirrors where isWaiting(mirror) {
            let id = mirror.id
            do {
                guard let start = try starts[id]?.get(), let end = try ends[id]?.get(), start >= 0,
                    end >= 0
                else {
                    postpone(mirror, because: "the source names no offsets of the partition")
                    continue
                }
                let atTime = (try found[id]?.get()).map(Offset.init(_:))
                place(mirror, start: Offset(start), end: Offset(end), atTime: atTime)
            } catch {
                postpone(mirror, because: "\(error)")
            }
        }
    }

    private func place(_ mirror: PartitionMirror, start: Offset, end: Offset, atTime: Offset?) {
        mirror.source.learn(start: start, end: end)
        guard mirror.hasBegun, let offset = mirror.nextOffset else {
            mirror.source.origin = atTime.map { $0 < 0 ? end : max($0, start) } ?? start
            mirror.source.placement = .inRange
            return
        }
        // Below feature level 4 the gap could not be recorded.
        if offset < start, mirror.lineage.isStored {
            mirror.source.placement = .overtaken(resumeAt: start)
        } else if offset < start {
            let reason =
                "the source has deleted offsets \(offset) to \(start - 1) before they were copied"
            suspect(mirror, of: MirrorFailure(.expired, reason))
        } else if offset > end {
            let reason =
                "the source's log was truncated: it ends at \(end), the mirror at \(offset)"
            suspect(mirror, of: MirrorFailure(.truncated, reason))
        } else {
            mirror.source.placement = .inRange
        }
    }
}

/// A topic in the source's metadata, with its partitions by index.
private struct SourceTopic {
    let errorCode: Int16
    let id: KafkaUUID
    let partitions: [Int32: MetadataResponse.MetadataResponsePartition]

    init(_ topic: MetadataResponse.MetadataResponseTopic, hasEpochs: Bool) {
        (errorCode, id) = (topic.errorCode, topic.topicId)
        let all = Dictionary(topic.partitions.map { ($0.partitionIndex, $0) }) { $1 }
        partitions = all.mapValues {
            var partition = $0
            if !hasEpochs { partition.leaderEpoch = -1 }
            return partition
        }
    }
}
