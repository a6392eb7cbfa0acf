import Bytes
import ClusterMetadata
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Fetches, in one session, a loop's partitions of a link that one source broker leads; confined to
/// that loop.
///
/// The next fetch is sent once a response's batches are proposed, so the source and the network
/// work in parallel with the local disks and followers.
final class BrokerFetcher: @unchecked Sendable {
    // Unchecked: confined to the shard's loop; the codec worker gets intakes, which are values.
    private static let responseLimits = (16 << 10)...(8 << 20)
    /// How many full responses may wait for their commit.
    private static let responsesInFlight = 4
    private static let maxWaitMilliseconds: Int32 = 500
    private static let idlePause = Nanoseconds.milliseconds(10)
    /// A partition may always have this many aborted transactions, like one that is produced to.
    private static let guaranteedAborted = 256

    private struct Arrival {
        let mirror: PartitionMirror
        let position: SourcePosition
        let records: ByteSlice
        let highWatermark: Offset
        let isFirstInResponse: Bool
    }

    private let address: SocketAddress
    private var settings: ClientSettings
    private let shard: PartitionShard
    /// `nil` once the fetcher has stopped.
    private var router: LinkRouter?
    private var mirrors = FetchedMirrors()
    /// The feature level as of the last fetch; a mirror saves more state from level 4 on.
    private var featureLevel = FeatureLevel.initial
    private var connection: SocketConnection?
    private var session: SourceSession?
    private var uncommittedBytes = 0
    private let committed = Signal()
    /// How long the source may leave the next request unread (KIP-219).
    private var throttleTime: Nanoseconds = 0
    /// The link's rate or this node's memory delays the next fetch.
    private(set) var isWaitingForTurn = false

    init(_ address: SocketAddress, _ settings: ClientSettings, for router: LinkRouter) {
        self.address = address
        self.settings = settings
        self.router = router
        shard = router.shard
        Task(executorPreference: shard.loop) { await self.run() }
    }

    var isEmpty: Bool { mirrors.isEmpty }

    func add(_ mirror: PartitionMirror) {
        shard.loop.preconditionInEventLoop()
        restartComparison(mirror)
        mirrors.add(mirror)
    }

    private func restartComparison(_ mirror: PartitionMirror) {
        session?.refresh(mirror.id)
        mirror.lineage.reconnected()
    }

    func remove(_ id: TopicPartition) { mirrors.remove(id) }

    func activate(_ id: TopicPartition) { mirrors.activate(id) }

    func stop() {
        router = nil
        connection?.close()
    }

    private var clock: any Clock { shard.loop.clock }
    private var budget: MemoryBudget { shard.memory.budget }

    // MARK: Fetching

    private func run() async {
        defer { connection?.close() }
        do {
            while let maxBytes = await waitForTurn() {
                let connection = try await usableConnection()
                if router != nil { try await fetch(maxBytes, from: connection) }
            }
        } catch {
            mirrors.activateAll()
            for mirror in mirrors.active { router?.postpone(mirror, because: "\(error)") }
        }
    }

    /// A connection is replaced before its SASL session ends, with the credentials of that time.
    private func usableConnection() async throws(ClientError) -> SocketConnection {
        if let connection, connection.isReusable { return connection }
        if let old = connection.take(), let router {
            old.close()
            let client = try await router.makeClient()
            // The link's addresses or login may have changed, and the router finds the leaders anew.
            guard router.lists(address) else { throw .unsupported("the link's source has changed") }
            settings = client.settings
        }
        let opened = try await SocketConnection.connect(to: address, settings, on: shard.loop)
        connection = opened
        let newest = try opened.version(of: FetchRequest.self, in: SourceSession.versions)
        session = session ?? SourceSession(newestVersion: newest)
        mirrors.activateAll()
        mirrors.active.forEach(restartComparison)
        return opened
    }

    /// Waits for commits, memory and the link's rate; returns how much to fetch, `nil` to stop.
    private func waitForTurn() async -> Int? {
        let limits = Self.responseLimits
        let share = min(budget.limit / 64 / shard.localNode.loops, limits.upperBound)
        isWaitingForTurn = true
        defer { isWaitingForTurn = false }
        while let router {
            committed.reset()
            if uncommittedBytes >= Self.responsesInFlight * max(share, limits.lowerBound) {
                await committed.wait()
            } else if budget.isExhausted {
                await budget.waitForCapacity()
            } else if let rate = router.environment.sources.bytesPerSecond(of: router.link) {
                let now = clock.monotonic
                let wait = router.environment.spend(0, of: router.link, rate: rate, at: now)
                if wait == 0 { return max(min(share, rate / 4), limits.lowerBound) }
                // The rate may be raised meanwhile.
                await shard.loop.sleep(for: min(max(wait, .milliseconds(1)), .milliseconds(250)))
            } else {
                return max(share, limits.lowerBound)
            }
        }
        return nil
    }

    private func fetch(_ maxBytes: Int, from connection: SocketConnection) async throws(ClientError)
    {
        let level = shard.localNode.published.read { $0.featureLevel }
        if exchange(&featureLevel, with: level) != level { mirrors.activateAll() }
        let (positions, removed) = mirrors.takeChanges()
        guard
            var request = session?.request(positions, removing: removed, maxBytes: Int32(maxBytes)),
            let version = session?.version
        else { return }
        (request.minBytes, request.maxWaitMs) = (1, Self.maxWaitMilliseconds)
        let (time, isIncremental) = (clock.wall, request.sessionEpoch > 0)
        let timeout = settings.requestTimeout + throttleTime
        let response = try await connection.call(request, version: version, timeout: timeout)
        throttleTime = .milliseconds(Int64(min(max(0, response.throttleTimeMs), 600_000)))
        guard let responses = session?.take(response) else {
            if isIncremental { return }
            throw .errorCode(response.errorCode, "Fetch from \(address)")
        }
        for reply in responses { mirrors.activate(reply.position.partition) }
        let (hasAdvanced, bytes) = await take(responses, fetchedAt: time)
        finishFetch(sentAt: time, throttle: response.throttleTimeMs, hadSpace: bytes < maxBytes / 2)
        // A source that does not wait for records must not keep the loop busy.
        if !hasAdvanced { await shard.loop.sleep(for: Self.idlePause) }
    }

    /// Handles the partitions that the response left out.
    private func finishFetch(sentAt time: WallTime, throttle milliseconds: Int32, hadSpace: Bool) {
        shard.loop.preconditionInEventLoop()
        guard let session else { preconditionFailure("a fetch from \(address) without a session") }
        let now = clock.monotonic
        if session.reportsChanges { (mirrors.contact.time, mirrors.contact.arrival) = (time, now) }
        mirrors.contact.throttleMilliseconds = milliseconds
        var settled: [PartitionMirror] = []
        // A mirror that was added meanwhile waits for the next response.
        for mirror in mirrors.active where has(mirror) && !session.awaitsRequest(mirror.id) {
            let uncompared = mirror.uncompared
            if mirror.position.map(session.isUnchanged) == true {
                if uncompared == nil {
                    mirror.recordContact(at: time)
                    if mirror.isSettled { settled.append(mirror) }
                } else {
                    mirror.awaitsComparison(at: time)
                }
            }
            if milliseconds > 0 {
                mirror.source.throttled(for: milliseconds)
            } else if hadSpace, let offset = uncompared?.lowerBound ?? mirror.nextOffset,
                mirror.source.sentNothing(from: offset, at: now)
            {
                mirror.lineage.skipLastRecord()
            }
            if uncompared == nil, mirror.needsAudit { router?.audit(mirror) }
        }
        mirrors.makeIdle(settled)
    }

    private func has(_ mirror: PartitionMirror) -> Bool {
        mirrors[mirror.id] === mirror && mirror.wantsRecords
    }

    // MARK: Responses

    /// Separates the records to append from the `overlaps` to compare, and handles the errors.
    private func classify(
        _ responses: [SourceSession.FetchResult],
        fetchedAt time: WallTime
    ) -> (arrivals: [Arrival], overlaps: [Arrival], bytes: Int) {
        var (arrivals, overlaps, bytes): ([Arrival], [Arrival], Int) = ([], [], 0)
        for (position, data) in responses {
            let records = data.records?.joined() ?? ByteSlice()
            defer { bytes += records.count }
            guard let mirror = mirrors[position.partition], mirror.position == position,
                accepts(data, for: mirror, at: position)
            else { continue }
            let isComparing = mirror.uncompared != nil
            mirror.source.learn(data)
            let arrival = Arrival(
                mirror: mirror,
                position: position,
                records: records,
                highWatermark: Offset(data.highWatermark),
                isFirstInResponse: bytes == 0
            )
            if !isComparing {
                arrivals.append(arrival)
            } else if !records.isEmpty {
                overlaps.append(arrival)
            } else {
                mirror.awaitsComparison(at: time)
            }
        }
        return (arrivals, overlaps, bytes)
    }

    /// `hasAdvanced` is true if the response had a new batch, or one to compare.
    private func take(
        _ responses: [SourceSession.FetchResult],
        fetchedAt time: WallTime
    ) async -> (hasAdvanced: Bool, bytes: Int) {
        let (fresh, overlaps, bytes) = classify(responses, fetchedAt: time)
        guard let router else { return (false, bytes) }
        let environment = router.environment
        if let rate = environment.sources.bytesPerSecond(of: router.link) {
            environment.spend(bytes, of: router.link, rate: rate, at: clock.monotonic)
        }
        budget.add(bytes)
        defer { budget.add(-bytes) }
        let compared = overlaps.isEmpty ? [] : await compare(overlaps, fetchedAt: time)
        let arrivals = (fresh + compared.compactMap { $0 })
            .filter { $0.mirror.position == $0.position }
        let intakes = await check(
            arrivals.map {
                MirrorIntake(
                    $0.records,
                    logEnd: $0.mirror.end,
                    fetchOffset: $0.position.offset,
                    highWatermark: $0.highWatermark,
                    isFirstInResponse: $0.isFirstInResponse
                )
            }
        )
        for (arrival, intake) in zip(arrivals, intakes)
        where arrival.position.offset > arrival.mirror.end {
            await arrival.mirror.prepare(for: intake)
        }
        var isAdmitted = true
        if bytes > 0, !environment.gate.isOpen {
            isAdmitted = await environment.gate.admit(
                bytes: bytes,
                timeoutMs: { 0 },
                since: clock.monotonic,
                from: nil,
                on: shard.loop
            )
        }
        shard.onLoop { [self, isAdmitted] shard in
            for (arrival, intake) in zip(arrivals, intakes)
            where has(arrival.mirror) && arrival.mirror.position == arrival.position {
                append(intake, to: arrival.mirror, fetchedAt: time, isAdmitted, on: shard)
            }
        }
        return (!compared.isEmpty || intakes.contains { !$0.batches.isEmpty }, bytes)
    }

    /// Returns an element per comparison that advanced: the rest of its records, if those continue
    /// the log.
    private func compare(_ arrivals: [Arrival], fetchedAt time: WallTime) async -> [Arrival?] {
        // The reads of the mirrors' segments overlap.
        let reads = arrivals.map { arrival in
            let own = OwnRecords(partition: arrival.mirror.partition, shard: shard)
            let end = arrival.mirror.lineage.commonEnd
            let offsets = arrival.position.offset..<max(arrival.position.offset, end)
            return Task(executorPreference: shard.loop) {
                await own.compare(offsets, with: arrival.records)?.overlap
            }
        }
        var advanced: [Arrival?] = []
        for (arrival, read) in zip(arrivals, reads) {
            let (mirror, overlap) = (arrival.mirror, await read.value)
            guard has(mirror), mirror.uncompared != nil else { continue }
            guard let overlap else {
                let reason = "offset \(arrival.position.offset) cannot be read here, to compare it"
                router?.postpone(mirror, because: reason, isRoutine: true)
                continue
            }
            guard !overlap.offsets.isEmpty else { continue }
            if let failure = mirror.lineage.take(overlap) {
                router?.suspect(mirror, of: failure)
                continue
            }
            mirror.source.compared(at: time)
            // Otherwise the next fetch has the source check the epoch of the log's end.
            guard mirror.uncompared == nil, overlap.endsAlike == true, let rest = overlap.rest,
                let position = mirror.position, position.offset == mirror.lineage.commonEnd
            else {
                advanced.append(nil)
                continue
            }
            advanced.append(
                Arrival(
                    mirror: mirror,
                    position: position,
                    records: rest,
                    highWatermark: arrival.highWatermark,
                    isFirstInResponse: false
                )
            )
        }
        return advanced
    }

    private func accepts(
        _ data: FetchResponse.PartitionData,
        for mirror: PartitionMirror,
        at position: SourcePosition
    ) -> Bool {
        let isDiverging = data.divergingEpoch.endOffset >= 0
        // The offset of a comparison may be in the range of a log that ends before ours.
        let isShort =
            mirror.uncompared != nil && (0..<mirror.end).contains(Offset(data.highWatermark))
        let code =
            data.errorCode == 0 && isShort && !isDiverging
            ? ErrorCode.offsetOutOfRange.rawValue : data.errorCode
        if code != 0 {
            let isOutOfRange = code == ErrorCode.offsetOutOfRange.rawValue
            mirror.source.placement = isOutOfRange ? .outOfRange : .inRange
            let fetch = "the fetch of offset \(position.offset) from \(address)"
            router?.postpone(
                mirror,
                because: "\(ClientError.errorCode(code, fetch))",
                isRoutine: isOutOfRange
            )
            return false
        }
        // The response has no end offset for a partition that the source did not read.
        guard isDiverging else { return data.highWatermark >= 0 }
        let reason =
            "the source's log was truncated: its epoch \(data.divergingEpoch.epoch) ends at offset"
            + " \(data.divergingEpoch.endOffset), but the mirror has records of epoch"
            + " \(position.lastEpoch) up to \(mirror.end)"
        router?.suspect(mirror, of: MirrorFailure(.truncated, reason))
        return false
    }

    /// Checks the intakes in jobs of bounded size, between which produces get their turn at the
    /// worker.
    private func check(_ unchecked: [MirrorIntake]) async -> [MirrorIntake] {
        var intakes = unchecked
        while let first = intakes.firstIndex(where: { !$0.isDone }) {
            intakes = await shard.codecWorker.run { [intakes] decoder in
                var (intakes, budget) = (intakes, CodecWorker.bytesPerJob)
                for index in first..<intakes.count where budget > 0 {
                    intakes[index].advance(with: decoder, budget: &budget)
                }
                return intakes
            }
        }
        return intakes
    }

    private func append(
        _ intake: MirrorIntake,
        to mirror: PartitionMirror,
        fetchedAt time: WallTime,
        _ isAdmitted: Bool,
        on shard: isolated PartitionShard
    ) {
        if let failure = mirror.objection(to: intake) {
            router?.suspect(mirror, of: failure)
            return
        }
        mirror.source.sawEnd(at: time, now: clock.monotonic)
        if let reason = mirror.obstacle(to: intake) {
            router?.postpone(mirror, because: reason)
            return
        }
        if !intake.batches.isEmpty,
            let reason = capacityShortage(mirror.partition, isAdmitted, on: shard)
        {
            // Following the source's start may free the space.
            if intake.failure == nil { mirror.followStart() }
            router?.postpone(mirror, because: reason)
            return
        }
        let bytes = intake.batches.reduce(0) { $0 + $1.bytes.count }
        do {
            hold(bytes)
            try mirror.append(intake, fetchedAt: time) { [self] in hold(-bytes) }
        } catch {
            hold(-bytes)
            router?.postpone(mirror, because: "the partition takes no records here: \(error)")
            return
        }
        if let failure = intake.failure {
            router?.suspect(mirror, of: failure)
        } else {
            mirror.recordContact(at: time)
        }
    }

    private func hold(_ bytes: Int) {
        budget.add(bytes)
        uncommittedBytes += bytes
        precondition(uncommittedBytes >= 0, "\(uncommittedBytes) uncommitted bytes after \(bytes)")
        if bytes < 0 { committed.fire() }
    }

    private func capacityShortage(
        _ partition: Partition,
        _ isAdmitted: Bool,
        on shard: isolated PartitionShard
    ) -> String? {
        if let failure = shard.refusal(by: partition, isMarker: false, isAdmitted) {
            return "on this cluster, \(failure.message ?? "the partition takes no records")"
        }
        let aborted = partition.log.producers.transactions.aborted.count
        if aborted >= TransactionState.maxAborted {
            return "the partition has reached its limit of \(TransactionState.maxAborted) aborted"
                + " transactions; shorten the topic's retention at the source"
        }
        let isFull = shard.memory.stateMemory.abortedTransactions.isFull
        guard isFull, aborted >= Self.guaranteedAborted else { return nil }
        return "this node's memory for aborted transactions is full; raise memory.bytes"
    }
}
