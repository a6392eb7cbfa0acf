import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform
import Synchronization

/// Performs the fetches of one connection, one at a time, each from its first read to its last.
///
/// Its arrays keep their capacity from one fetch to the next, so that steady fetches allocate
/// nothing.
struct FetchReader {
    /// The totals of a round of reads, over all its partitions.
    private struct Round {
        var recordBytes = 0
        var mustBeReported = false
        var isFinal = false
        var hasGap = false
        var hasThinnedTail = false
        var hasDownload = false
        var lacksMemory = false
        var lacksWatch = false

        /// Adds a result whose outcome is final for this round.
        mutating func accept(
            _ result: inout FetchResult,
            of session: FetchSession,
            into space: inout ResponseSpace
        ) {
            let (entry, isUrgent) = (session[result.slot], result.outcome.mustBeReported)
            space.take(result.outcome, partitionMaxBytes: Int(entry.maxBytes))
            recordBytes += result.outcome.recordBytes
            if isUrgent { mustBeReported = true }
            if result.outcome.isFinal { isFinal = true }
            if result.outcome.isGap { hasGap = true }
            if result.outcome.thinnedTailBytes > 0 { hasThinnedTail = true }
            if result.outcome.download != nil { hasDownload = true }
            if case .noMemory = result.outcome.omission { lacksMemory = true }
            if entry.watch == 0 { lacksWatch = true }
            let isSteady = !isUrgent && !result.outcome.awaitsNearReplica && !result.staysHere
            session.noteRead(result.outcome, at: result.slot, isSteady: isSteady)
        }
    }

    private let cache: MetadataCache
    /// The limit on a response's record bytes, whatever its request allows.
    private let fetchMaxBytes: Int
    private let client: ClientConnection
    private let budget: MemoryBudget
    private let charge: RecordsCharge
    private let signal: Signal
    private let timeout: FetchTimeout
    private let shards: FetchFanOut

    private var referrals = Referrals()
    /// The session object for fetches without a session.
    let spare: FetchSession
    private var session: FetchSession
    private var maxBytes = 0
    private var minBytes = 0
    private var deadline: MonotonicTime = 0
    var results = FetchResults()
    /// The number of results for partitions that cannot be read.
    private var refusedCount = 0
    /// The bytes that are charged to the budget for the results.
    private var resultBytes = 0
    /// The result indices of the partitions that the last round read, in serving order.
    private var reading: [Int] = []
    private var round = Round()
    /// Set once the fetch has waited for records; its downloads then precede those of fetches that
    /// do not wait.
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
        shards = FetchFanOut(to: cache.shards, from: client.loop, charge: charge)
        spare = FetchSession(on: cache.shards)
        session = spare
    }

    /// Begins to read for a session whose fetch has begun; ``end()`` must follow before the next.
    mutating func begin(_ request: FetchRequest, in session: FetchSession) {
        precondition(
            results.found.isEmpty && resultBytes == 0,
            "a fetch begins with \(results.found.count) results of the last one, of \(resultBytes) bytes"
        )
        self.session = session
        maxBytes = min(max(0, Int(request.maxBytes)), fetchMaxBytes)
        minBytes = min(Int(request.minBytes), maxBytes)
        deadline = client.loop.clock.monotonic + .milliseconds(Int64(max(0, request.maxWaitMs)))
        waits = false
        refusedCount = 0
    }

    /// Releases the records and their charge; call it once the connection counts the response.
    mutating func end() {
        charge.releaseAll()
        countResults(0)
        session = spare
        shards.end()
        results.empty()
        reading.emptyForNextFetch()
    }

    /// Adds a result for each partition that has become due.
    private mutating func collectDue() {
        session.collectChanges()
        precondition(
            results.found.count <= session.due.count,
            "\(results.found.count) results for \(session.due.count) due partitions"
        )
        guard results.found.count < session.due.count else { return }
        countResults(session.due.count)
        results.found.reserveCapacity(session.due.count)
        let now = session.terms.nearNodes.isEmpty ? nil : client.loop.clock.monotonic
        for slot in session.due[results.found.count...] {
            let entry = session[slot]
            let index = results.found.count
            results.found.append(
                FetchResult(slot: slot, turn: entry.turn, outcome: ReadOutcome(error: .none))
            )
            switch entry.source {
            case .group(let group):
                results.found[index].groupID = group
                guard let now else { continue }
                let mayRefer = referrals.mayRefer(group, at: entry.fetchOffset, now: now)
                results.found[index].staysHere = !mayRefer
            case .refused(let error):
                results.found[index].outcome.error = error
                refusedCount += 1
            }
        }
        results.sort()
    }

    /// Charges the results, because a request is charged only for the partitions that it names, and
    /// a session adds others.
    private mutating func countResults(_ count: Int) {
        let bytes = count < MessageLimits.leastCountedElements ? 0 : count * Self.bytesPerResult
        guard bytes != resultBytes else { return }
        budget.add(bytes - resultBytes)
        resultBytes = bytes
    }

    /// Whether some partition's records may end with an offset that has no record.
    var mayEndInGap: Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .lastBatchRemoved { return false }
        #endif
        return round.hasThinnedTail
    }

    /// Ends such records with a ``GapMarker``.
    mutating func markGaps() async {
        let worker = cache.shards[client.loop.index].dataDisk.coldReader
        for index in reading {
            let outcome = results.found[index].outcome
            guard outcome.thinnedTailBytes > 0, !outcome.records.isEmpty,
                let records = outcome.records.joined()
            else { continue }
            let start = session[results.found[index].slot].fetchOffset
            let end =
                session.terms.isReadCommitted ? outcome.lastStableOffset : outcome.highWatermark
            let mark: @Sendable () -> ByteRope = {
                GapMarker.ending(records, tailBytes: outcome.thinnedTailBytes, of: start..<end)
            }
            results.found[index].outcome.records = outcome.isGap ? mark() : await worker.run(mark)
        }
    }

    /// Counts the records of the response as fetched.
    func countRecords(in pending: PendingResponse) {
        for index in reading {
            let bytes = results.found[index].outcome.records.count
            guard bytes > 0 else { continue }
            pending.add(fetched: results.found[index].outcome.records)
            guard !results.found[index].outcome.isGap,
                let (traffic, offsets) = results.found[index].outcome.source
            else { continue }
            traffic.fetched(records: offsets, bytes: bytes)
        }
    }

    mutating func rememberReferrals() {
        guard round.mustBeReported, !session.terms.nearNodes.isEmpty else { return }
        let now = client.loop.clock.monotonic
        for index in reading {
            let result = results.found[index]
            let (outcome, offset) = (result.outcome, session[result.slot].fetchOffset)
            let isReadCommitted = session.terms.isReadCommitted
            let end = isReadCommitted ? outcome.lastStableOffset : outcome.highWatermark
            // Record a referral only if there were records: otherwise a repeated fetch does not
            // mean that the follower failed.
            guard outcome.preferredReplica != nil, offset < end, let group = result.groupID else {
                continue
            }
            referrals.refer(group, at: offset, now: now)
        }
    }

    /// Adds the leaders of partitions that were requested from the wrong node (KIP-951), or omits
    /// them if the client's version lacks the field.
    mutating func nameLeaders(_ isUnderstood: Bool) {
        for index in reading where results.found[index].outcome.error != .none {
            guard isUnderstood else {
                results.found[index].outcome.leader = nil
                continue
            }
            let outcome = results.found[index].outcome
            guard outcome.error == .notLeaderOrFollower, outcome.leader == nil else { continue }
            // No local replica knows the leader, so use the metadata.
            let image = cache.image
            guard let partition = results.found[index].groupID.flatMap(image.partition(ofGroup:)),
                let found = cache.leadership(of: partition, in: image),
                found.leader != cache.nodeID
            else { continue }
            results.found[index].outcome.leader = KnownLeader(id: found.leader, epoch: found.epoch)
        }
    }

    /// Reads until there is enough data, there is an error to report, the wait times out, or the
    /// client disconnects.
    mutating func read() async {
        await readOnce(watching)
        var memoryDeadline: MonotonicTime?
        while !isEnough && !client.hasEnded {
            let now = client.loop.clock.monotonic
            if round.lacksMemory {
                let end = memoryDeadline ?? now + Self.memoryTimeout
                memoryDeadline = end
                guard now < end else { return }
                await waitForMemory(atMost: end - now)
            } else {
                // A waiting request must not hold memory that others need in order to be read.
                let end = round.hasGap ? deadline + Self.gapDelay : deadline
                guard now < end, !budget.isExhausted else { return }
                // Read again if the downloads were started for a fetch that does not wait, or if a
                // shard set no watches because its records seemed enough but then did not fit.
                if round.hasDownload && !waits || round.lacksWatch {
                    waits = true
                    await readOnce(.always)
                    continue
                }
                await waitForRecords(until: min(end, now + Self.longestWait))
            }
            await readOnce(watching)
            // Pause, so that the records are not read again after every commit.
            if !isEnough && round.recordBytes > 0 {
                await client.loop.sleep(for: Self.pause)
            }
        }
    }

    /// The memory of a partition's result, plus that of its read or its part of the response.
    private static let bytesPerResult = 512
    private static let pause = Nanoseconds.milliseconds(5)
    /// Delays a response with only a gap batch until after the client's own deadline.
    ///
    /// A client rounds its wait down. Before its deadline, kafka-go takes such a batch to mean
    /// offset 1.
    private static let gapDelay = Nanoseconds.milliseconds(2)
    /// After this time a waiting fetch checks again whether the node needs its memory.
    private static let longestWait = Nanoseconds.seconds(1)
    /// After this long without memory, a fetch responds without records, whatever its own timeout.
    ///
    /// A client that has stopped reading does not fetch again, and so leaves the queue to active
    /// clients.
    private static let memoryTimeout = Nanoseconds.milliseconds(500)

    private func waitForMemory(atMost nanoseconds: Nanoseconds) async {
        let signal = Signal()
        charge.pool.notify(signal)
        await client.wait(for: signal, atMost: nanoseconds)
        charge.pool.forget(signal)
    }

    /// Waits for a change, after dropping the records found so far, which are read again
    /// afterwards.
    private mutating func waitForRecords(until end: MonotonicTime) async {
        waits = true
        dropRecords()
        // A download continues into the cache if the fetch ends first.
        var downloads: [(completion: DownloadCompletion, token: Int)] = []
        for index in reading where round.hasDownload {
            guard let download = results.found[index].outcome.download else { continue }
            downloads.append((download, download.notify { [signal] in signal.fire() }))
        }
        session.changes.notify(signal)
        timeout.start(until: end)
        await signal.wait()
        timeout.stop()
        for download in downloads { download.completion.forget(download.token) }
    }

    /// As in Kafka, a partition that does not exist does not end the wait for those that do.
    private var isEnough: Bool {
        if round.mustBeReported { return true }
        // Even a fetch that never waits for records waits for memory, or its client would spin.
        if round.lacksMemory { return round.recordBytes > 0 }
        return round.recordBytes >= minBytes || refusedCount == session.count || round.isFinal
    }

    private mutating func dropRecords() {
        for index in reading { results.found[index].outcome.records = ByteRope() }
        charge.releaseAll()
    }

    private func item(_ index: Int, _ entry: FetchSession.Entry, _ mode: ReadMode) -> ReadItem {
        guard let group = results.found[index].groupID else {
            preconditionFailure(
                "the refused partition in slot \(results.found[index].slot) is read"
            )
        }
        return entry.readItem(
            of: group,
            mode,
            under: session.terms,
            staysHere: results.found[index].staysHere,
            waits: waits
        )
    }

    /// When to set watches; a session also watches between its fetches.
    private var watching: ShardFetch.Watching {
        if session.isKept { return .always }
        let mayWait = minBytes > 0 && client.loop.clock.monotonic < deadline
        return mayWait ? .unlessEnough(minBytes: minBytes) : .never
    }

    /// Reads the due partitions in serving order; one round suffices if all records are in memory
    /// and fit.
    private mutating func readOnce(_ watching: ShardFetch.Watching) async {
        dropRecords()
        // This may clear the signal of the connection's end, so that is checked before each wait.
        signal.reset()
        var space = ResponseSpace(bytes: min(maxBytes, charge.pool.share))
        planFirstRound(within: space)
        await shards.read(watching, for: session.changes)
        takeOutcomes()
        round = Round()
        for position in reading.indices {
            let index = reading[position]
            if reading.count > 1, mustRead(index, within: space) {
                dropRecords(at: index)
                if space.isUsedUp {
                    results.found[index].outcome.isFinal = true
                } else {
                    planRound(from: position, within: space)
                    await shards.read(.never, for: session.changes)
                    takeOutcomes()
                }
            }
            round.accept(&results.found[index], of: session, into: &space)
        }
    }

    private mutating func planFirstRound(within space: ResponseSpace) {
        collectDue()
        reading.removeAll(keepingCapacity: true)
        reading.reserveCapacity(results.order.count)
        for index in results.order
        where results.found[index].groupID != nil && !session[results.found[index].slot].isQuiet {
            reading.append(index)
        }
        let mode: ReadMode = reading.count > 1 ? .ahead(bytes: space.bytes) : .inOrder(space)
        for index in reading {
            let slot = results.found[index].slot
            let entry = session[slot]
            let watch = entry.watch == 0 ? session.makeWatch(for: slot) : nil
            shards.add(item(index, entry, mode), at: index, of: reading.count, watch: watch)
        }
    }

    /// Whether the read-ahead result differs from what a read in order would return.
    private func mustRead(_ index: Int, within space: ResponseSpace) -> Bool {
        if case .deferred = results.found[index].outcome.omission { return true }
        let count = results.found[index].outcome.records.count
        let isBatchTooLarge = count == 0 && results.found[index].outcome.isFinal
        return count > space.bytes || isBatchTooLarge && space.mustReturnOne
    }

    /// Plans a round with the next partition, and the later deferred ones that fit even if all
    /// earlier ones take their expected bytes.
    private func planRound(from position: Int, within space: ResponseSpace) {
        func add(_ index: Int, _ mode: ReadMode) {
            shards.add(item(index, session[results.found[index].slot], mode), at: index)
        }
        let first = reading[position]
        add(first, .inOrder(space))
        guard case .deferred(let expected) = results.found[first].outcome.omission else { return }
        var free = space.bytes - expected
        for index in reading[(position + 1)...] {
            free -= results.found[index].outcome.records.count
            guard case .deferred(let bytes) = results.found[index].outcome.omission else {
                continue
            }
            guard bytes > 0, bytes <= free else { return }
            free -= bytes
            add(index, .overlapping(bytes: bytes))
        }
    }

    private mutating func takeOutcomes() {
        let (shards, session) = (self.shards, self.session)
        shards.drain { tag, outcome in
            swap(&results.found[tag.index].outcome, &outcome)
            if let watch = tag.watch { session.adopt(watch) }
        }
    }

    private mutating func dropRecords(at index: Int) {
        charge.release(results.found[index].outcome.records)
        results.found[index].outcome.records = ByteRope()
    }
}
