import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Partitions
import Platform

/// Gives each of one loop's partitions of a link to the fetcher of the broker that leads it at
/// the source; confined to that loop.
///
/// A partition comes back here after any error, so a problem of one holds up no other.
final class LinkRouter: @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private typealias Lookup = KafkaClient.OffsetLookup

    /// Also lets the partitions that are elected together share one lookup.
    private static let interval = Int64.milliseconds(50)

    /// Lookups go to the source's brokers in turn; not all of them are outdated for so long.
    private static let longestOutdated = Int64.seconds(120)

    let link: KafkaUUID
    let shard: PartitionShard
    let environment: MirrorEnvironment
    private let limiter: LogLimiter
    /// Each is either in `waiting` or with the fetcher at its address.
    private var members: [TopicPartition: (mirror: PartitionMirror, address: SocketAddress?)] = [:]
    private var waiting: Set<TopicPartition> = []
    private var fetchers: [SocketAddress: BrokerFetcher] = [:]
    private var isRouting = false
    /// The source stays reachable through these while its bootstrap brokers are down.
    private var knownBrokers: [SocketAddress] = []
    private var lookups = 0

    init(link: KafkaUUID, shard: PartitionShard, environment: MirrorEnvironment) {
        self.link = link
        self.shard = shard
        self.environment = environment
        limiter = LogLimiter(every: .seconds(60), clock: shard.loop.clock)
    }

    var isEmpty: Bool { members.isEmpty }

    private var now: Int64 { shard.loop.clock.monotonicNanoseconds }

    // MARK: Members

    func add(_ mirror: PartitionMirror) {
        let id = mirror.id
        guard members[id]?.mirror !== mirror else { return }
        // That of a deleted topic of the same name.
        if let old = members[id]?.mirror { remove(old) }
        members[id] = (mirror, nil)
        waiting.insert(id)
        guard !isRouting else { return }
        isRouting = true
        Task(executorPreference: shard.loop) { await self.run() }
    }

    func remove(_ mirror: PartitionMirror) {
        let id = mirror.id
        guard members[id]?.mirror === mirror else { return }
        waiting.remove(id)
        guard let address = members.removeValue(forKey: id)?.address else { return }
        fetchers[address]?.remove(id)
        if fetchers[address]?.isEmpty == true { fetchers.removeValue(forKey: address)?.stop() }
    }

    func postpone(_ mirror: PartitionMirror, because reason: String) {
        guard members[mirror.id]?.mirror === mirror else { return }
        // The first retry is at once, and usually follows a leader that has moved.
        if mirror.source.retryAt > now - .seconds(5) {
            limiter.limited { _ in
                environment.log.warning(
                    "a link is delayed",
                    ["partition": "\(mirror.id)", "reason": reason]
                )
            }
        }
        CoverageMark.mirrorPostponed.hit()
        mirror.source.postpone(reason, at: now)
        remove(mirror)
        add(mirror)
    }

    func suspect(_ mirror: PartitionMirror, of failure: MirrorFailure) {
        guard members[mirror.id]?.mirror === mirror else { return }
        mirror.source.suspect(failure, at: now)
        remove(mirror)
        guard mirror.source.failure != nil else { return add(mirror) }
        CoverageMark.mirrorFailed.hit()
        if failure.kind == .truncated || failure.kind == .restored { mirror.start.sourceDiverged() }
        environment.log.error(
            "a mirrored partition has failed, and keeps what it has copied; fail the topic over, or"
                + " delete it here to copy it anew",
            ["partition": "\(mirror.id)", "reason": failure.description]
        )
    }

    private func isWaiting(_ mirror: PartitionMirror) -> Bool {
        waiting.contains(mirror.id) && members[mirror.id]?.mirror === mirror
    }

    // MARK: Lookups

    private func run() async {
        while !waiting.isEmpty {
            await shard.loop.sleep(nanoseconds: Self.interval)
            let now = now
            let due = waiting.compactMap { members[$0]?.mirror }.filter { $0.source.retryAt <= now }
                .sorted { $0.id < $1.id }
            guard !due.isEmpty else { continue }
            do {
                let client = try await makeClient()
                defer { client.close() }
                try await route(due, with: client)
            } catch {
                for mirror in due where isWaiting(mirror) {
                    mirror.source.outdatedSince = nil
                    postpone(mirror, because: "\(error)")
                }
            }
        }
        isRouting = false
    }

    /// Each lookup begins at another broker: one may hang, or have outdated metadata.
    private func makeClient() async throws(ClientError) -> ClusterClient {
        let given = try await environment.sources.client(for: link, on: shard.loop)
        given.close()
        let addresses = given.bootstrap + knownBrokers.filter { !given.bootstrap.contains($0) }
        let first = lookups % addresses.count
        lookups += 1
        var settings = given.settings
        settings.retryTimeout = 0
        return ClusterClient(
            bootstrap: Array(addresses[first...] + addresses[..<first]),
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
        let topics = Dictionary(metadata.topics.map { ($0.name ?? "", SourceTopic($0)) }) { $1 }
        var led: [(mirror: PartitionMirror, leader: SocketAddress)] = []
        for mirror in mirrors where isWaiting(mirror) {
            let topic = topics[mirror.id.topic]
            if let leader = leader(of: mirror, in: topic, brokers) { led.append((mirror, leader)) }
        }
        try await lookUpOffsets(of: led.map(\.mirror), with: client)
        for (mirror, address) in led where isWaiting(mirror) && isReady(mirror) {
            let fetcher = fetchers[address] ?? BrokerFetcher(address, client.settings, for: self)
            fetchers[address] = fetcher
            waiting.remove(mirror.id)
            members[mirror.id]?.address = address
            fetcher.add(mirror)
        }
    }

    private func isReady(_ mirror: PartitionMirror) -> Bool {
        mirror.position != nil && !mirror.source.isOutOfRange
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
            let reason = "the source's topic was re-created: its ID is \(topic.id), not \(expected)"
            suspect(mirror, of: MirrorFailure(.recreated, reason))
            return nil
        }
        guard let found = topic.partitions[id.partition], let address = brokers[found.leaderId]
        else {
            postpone(mirror, because: "the partition has no leader at the source")
            return nil
        }
        // A deposed leader would report a log that ends before ours.
        let copied = mirror.position?.lastEpoch ?? -1
        guard found.leaderEpoch < 0 || found.leaderEpoch >= copied else {
            let reason =
                "the source's leader has epoch \(found.leaderEpoch), but records of epoch \(copied)"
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
        (mirror.source.leaderEpoch, mirror.source.outdatedSince) = (found.leaderEpoch, nil)
        return address
    }

    /// Finds where new copies begin, and why fetches were out of range.
    private func lookUpOffsets(
        of all: [PartitionMirror],
        with client: ClusterClient
    ) async throws(ClientError) {
        let mirrors = all.filter { !isReady($0) }
        guard !mirrors.isEmpty else { return }
        func lookUp(
            _ position: Lookup.Position,
            _ wanted: [PartitionMirror]
        ) async throws(ClientError) -> Lookup.Results {
            try await Lookup(position, in: client).results(of: wanted.map(\.id))
        }
        let starts = try await lookUp(.earliest, mirrors)
        // Before the search by time, so that no record is written between "none" and this end.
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
                place(mirror, start: start, end: end, atTime: try found[id]?.get())
            } catch {
                postpone(mirror, because: "\(error)")
            }
        }
    }

    private func place(_ mirror: PartitionMirror, start: Int64, end: Int64, atTime: Int64?) {
        mirror.source.learn(start: start, end: end)
        guard mirror.hasBegun, let offset = mirror.position?.offset else {
            mirror.source.origin = atTime.map { $0 < 0 ? end : max($0, start) } ?? start
            mirror.source.isOutOfRange = false
            return
        }
        if offset < start {
            let reason =
                "the source has deleted offsets \(offset) to \(start - 1) before they were copied"
            suspect(mirror, of: MirrorFailure(.expired, reason))
        } else if offset > end {
            let reason =
                "the source's log was truncated: it ends at \(end), the mirror at \(offset)"
            suspect(mirror, of: MirrorFailure(.truncated, reason))
        } else {
            mirror.source.isOutOfRange = false
        }
    }
}

/// A topic in the source's metadata, with its partitions by index.
private struct SourceTopic {
    let errorCode: Int16
    let id: KafkaUUID
    let partitions: [Int32: MetadataResponse.MetadataResponsePartition]

    init(_ topic: MetadataResponse.MetadataResponseTopic) {
        (errorCode, id) = (topic.errorCode, topic.topicId)
        partitions = Dictionary(topic.partitions.map { ($0.partitionIndex, $0) }) { $1 }
    }
}
