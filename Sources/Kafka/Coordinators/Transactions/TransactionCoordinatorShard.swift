import ClusterMetadata
import KafkaProtocol
import Platform
import ServerDefaults

/// The transactional ids of one partition of `__transaction_state`.
///
/// Their metadata changes only by replay, and each id has at most one write in flight, so the
/// leader's state is always what its log says. A transaction ends in three steps: commit Prepare
/// and reply, write markers until each is committed, commit Complete.
package final class TransactionCoordinatorShard: CoordinatorShard {
    package typealias Reply = TransactionReply
    package typealias Action = TransactionAction
    package typealias Effects = CoordinatorEffects<TransactionReply, TransactionAction>

    private static let tombstonesPerWrite = 1_000

    private let settings: TransactionSettings
    private let observer: any TransactionObserver
    private let clusterTime: () -> ClusterTime
    package private(set) var transactions: [String: TransactionMetadata] = [:]
    package private(set) var unknownRecords = 0
    private let charge: MemoryCharge

    /// The Raft term in which this node leads; the properties below are empty without one.
    package private(set) var coordinatorEpoch: LeaderEpoch?
    package private(set) var nextDeadline = Uptime.max
    private let writes = PendingWrites<Reply, Action>()
    private var inProgress: [String: TransactionProgress] = [:]
    /// The ids whose transaction is open, or is once the write in flight commits.
    private var open: Set<String> = []
    /// The ids whose first write is in flight.
    private var uncommittedIDs: Set<String> = []
    private var hold: CommitHold?

    package init(
        settings: TransactionSettings,
        observer: any TransactionObserver,
        clusterTime: @escaping () -> ClusterTime
    ) {
        self.settings = settings
        self.observer = observer
        charge = MemoryCharge(to: settings.idShare)
        self.clusterTime = clusterTime
    }

    package var idUsage: (used: Int, max: Int) {
        (transactions.count + uncommittedIDs.count, settings.options.maxIDs)
    }
    package var openUsage: (used: Int, max: Int) {
        (open.count, settings.options.maxOpenTransactions)
    }

    // MARK: The log

    package func replay(_ record: CoordinatorRecord, from origin: RecordOrigin, isLoading: Bool) {
        guard let decoded = TransactionRecords.decode(record) else {
            unknownRecords += 1
            return
        }
        let before = transactions[decoded.id]?.byteCount(id: decoded.id) ?? 0
        charge.bytes += (decoded.metadata?.byteCount(id: decoded.id) ?? 0) - before
        transactions[decoded.id] = decoded.metadata
    }

    /// No transaction includes a partition of `__transaction_state`.
    package func replay(_ marker: TransactionMarker) {}

    package var recordCount: Int { transactions.count }

    package var snapshotKeys: [String] { transactions.keys.sorted() }

    package func records(of key: String) -> [CoordinatorRecord] {
        transactions[key].map { [TransactionRecords.record(key, $0)] } ?? []
    }

    // MARK: Leadership

    package func lead(epoch: LeaderEpoch, now: Uptime) -> Effects {
        precondition(
            coordinatorEpoch == nil && inProgress.isEmpty,
            "epoch \(epoch) begins before the last has ended, with \(inProgress.count) ids in progress"
        )
        coordinatorEpoch = epoch
        var effects = Effects()
        let unfinished = transactions.filter { $0.value.state.isOpen }
        for (id, metadata) in unfinished.sorted(by: { $0.key < $1.key }) {
            let progress = track(id)
            markOpen(id)
            if metadata.state.isPrepared {
                #if CHRONIK_PLANT
                if PlantedMistake.inForce == .markersNotResumed { progress.unmarked = [] }
                #endif
                observer.record(.resumed, id: id)
            } else {
                // The start time comes from another node's clock, so the wait is capped at one
                // timeout.
                let timeout = Milliseconds(max(0, metadata.timeoutMilliseconds))
                let elapsed = max(0, clusterTime()) - max(0, metadata.startTimestamp)
                progress.timeoutDeadline = now + timeout - min(max(0, elapsed), timeout)
            }
            advance(progress, &effects, now: now)
        }
        return effects
    }

    package func unload() -> Effects {
        coordinatorEpoch = nil
        var effects = Effects()
        writes.failAll(with: .notCoordinator, into: &effects)
        for (_, progress) in inProgress.sorted(by: { $0.key < $1.key }) {
            refuseHeld(progress, .notCoordinator, &effects)
        }
        if let waiter = hold?.waiter {
            effects.replies.append((waiter, TransactionReply(.notCoordinator)))
        }
        hold = nil
        observer.openTransactionsChanged(by: -open.count)
        (inProgress, open, uncommittedIDs, nextDeadline) = ([:], [], [], .max)
        return effects
    }

    // MARK: Requests

    /// Decides a request, or holds it for `maxHold` while an earlier change of its id is under way.
    package func submit(
        _ request: TransactionRequest,
        for id: String,
        token: ReplyToken,
        now: Uptime
    ) -> Effects {
        var effects = Effects()
        if let code = TransactionRules.refusal(of: request, id: id, settings: settings) {
            effects.replies.append((token, TransactionReply(code)))
            return effects
        }
        let progress = track(id)
        // A duplicate that was held could end the next transaction, which has the same epoch.
        if progress.phase != .idle, case .end(_, let producer, .original) = request {
            let mismatch = transactions[id]?.mismatch(with: producer)
            let reply = mismatch.map { unconfirmed(TransactionReply($0)) }
            effects.replies.append((token, reply ?? TransactionReply(.concurrentTransactions)))
            return effects
        }
        progress.held.append(
            .init(request: request, token: token, deadline: now + settings.options.maxHold)
        )
        if progress.phase == .idle { advance(progress, &effects, now: now) }
        nextDeadline = min(nextDeadline, progress.nextDeadline)
        return effects
    }

    /// Whether the producer's ongoing transaction includes each of the partitions.
    package func verify(
        _ partitions: [TopicPartition],
        id: String,
        producer: ProducerIdentity
    ) -> [TopicPartition: ErrorCode] {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .produceNotVerified {
            return Dictionary(partitions.map { ($0, ErrorCode.none) }) { first, _ in first }
        }
        #endif
        let metadata = transactions[id]
        var codes: [TopicPartition: ErrorCode] = [:]
        for partition in partitions {
            if let metadata {
                let included: ErrorCode =
                    metadata.contains(partition) ? .none : .transactionAbortable
                codes[partition] =
                    metadata.mismatch(with: producer)
                    ?? (metadata.state.isPrepared ? .concurrentTransactions : included)
            } else {
                codes[partition] = id.isEmpty ? .invalidRequest : .invalidProducerIdMapping
            }
        }
        return codes
    }

    /// Of a prepared transaction, only the partitions that still lack their marker are listed.
    package func describe(_ id: String) -> TransactionMetadata? {
        guard var metadata = transactions[id] else { return nil }
        if metadata.state.isPrepared, let unmarked = inProgress[id]?.unmarked {
            metadata.partitions = unmarked
        }
        return metadata
    }

    // MARK: Recovery points

    /// Replaces any earlier hold, and replies once no transaction has only some commit markers.
    ///
    /// Until the hold ends no commit marker is sent; EndTxn still gets its response.
    package func holdCommits(
        _ id: UInt64,
        drainDeadline: Uptime,
        expiry: Uptime,
        token: ReplyToken,
        now: Uptime
    ) -> Effects {
        var effects = Effects()
        endHold(&effects, now: now)
        let new = CommitHold(
            id: id,
            draining: open.filter { transactions[$0]?.state == .prepareCommit },
            waiter: token,
            drainDeadline: drainDeadline,
            expiry: expiry
        )
        if new.waiter == nil { effects.replies.append((token, TransactionReply(.none))) }
        hold = new
        nextDeadline = min(nextDeadline, new.deadline)
        return effects
    }

    /// Ends a hold; the reply has no error if it was established, and has lasted until now.
    package func releaseCommits(_ id: UInt64, token: ReplyToken, now: Uptime) -> Effects {
        var effects = Effects()
        let wasUnbroken = hold?.id == id && hold?.waiter == nil
        if hold?.id == id { endHold(&effects, now: now) }
        effects.replies.append((token, TransactionReply(wasUnbroken ? .none : .requestTimedOut)))
        return effects
    }

    private func endHold(_ effects: inout Effects, now: Uptime) {
        guard let ended = hold else { return }
        hold = nil
        if let waiter = ended.waiter {
            effects.replies.append((waiter, TransactionReply(.requestTimedOut)))
        }
        let held = inProgress.values.filter { $0.phase == .commitHeld }
        for progress in held.sorted(by: { $0.id < $1.id }) { advance(progress, &effects, now: now) }
    }

    private func isHeld(_ id: String) -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .commitMarkersNotHeld { return false }
        #endif
        return hold?.holds(id) == true && transactions[id]?.state == .prepareCommit
    }

    // MARK: Outcomes of writes and actions

    package func appendFinished(_ id: UInt64, _ code: ErrorCode, now: Uptime) -> Effects {
        let translated: ErrorCode =
            switch code {
            case .none: .none
            case .notLeaderOrFollower, .kafkaStorageError: .notCoordinator
            default: .coordinatorNotAvailable
            }
        return writes.finish(id, translated, now: now)
    }

    /// `producerID` is `nil` if none could be allocated.
    package func producerIDAllocated(_ producerID: Int64?, for id: String, now: Uptime) -> Effects {
        var effects = Effects()
        guard let progress = inProgress[id], progress.phase == .allocatingProducerID else {
            return effects
        }
        if let producerID {
            advance(progress, freshID: producerID, &effects, now: now)
        } else {
            refuseHeld(progress, .coordinatorLoadInProgress, &effects)
            continueAfterFailure(progress, &effects, now: now)
        }
        return effects
    }

    /// Takes the outcome of one attempt; a partition without a code is tried again.
    package func markersWritten(
        _ codes: [TopicPartition: ErrorCode],
        for id: String,
        now: Uptime
    ) -> Effects {
        var effects = Effects()
        guard let progress = inProgress[id], progress.phase == .writingMarkers else {
            return effects
        }
        progress.unmarked?.removeAll { codes[$0].map(Self.needsNoMarker) ?? false }
        guard let failed = progress.unmarked?.first else {
            advance(progress, &effects, now: now)
            return effects
        }
        continueAfterFailure(progress, &effects, now: now)
        let code = codes[failed] ?? .requestTimedOut
        observer.record(.markerFailed(failed, code, attempts: progress.failures), id: id)
        return effects
    }

    /// Whether a partition has no open transaction of the marker's epoch after that outcome.
    ///
    /// A partition may be deleted, or know a higher epoch. TRANSACTION_COORDINATOR_FENCED says
    /// neither, so the marker is retried until this node learns that another one leads.
    private static func needsNoMarker(after code: ErrorCode) -> Bool {
        code == .none || code == .unknownTopicOrPartition || code == .invalidProducerEpoch
    }

    // MARK: Time

    package func expire(now: Uptime) -> Effects {
        var effects = Effects()
        guard nextDeadline <= now else { return effects }
        if let hold, hold.deadline <= now { endHold(&effects, now: now) }
        let due = inProgress.values.filter { $0.nextDeadline <= now }
        for progress in due.sorted(by: { $0.id < $1.id }) {
            for token in progress.takeExpired(now: now) {
                effects.replies.append((token, TransactionReply(.concurrentTransactions)))
            }
            if progress.stepDeadline <= now { advance(progress, &effects, now: now) }
        }
        nextDeadline = inProgress.values.lazy.map(\.nextDeadline).reduce(
            hold?.deadline ?? .max,
            min
        )
        return effects
    }

    /// Removes the ids that have no open transaction and were not used for `idExpiration`.
    package func removeExpired(image: MetadataImage, now: Uptime) -> Effects {
        var effects = Effects()
        let limit = clusterTime() - settings.options.idExpiration
        let expired = transactions.filter { id, metadata in
            metadata.updateTimestamp <= limit && inProgress[id] == nil
        }
        var rest = expired.keys.sorted()[...]
        while !rest.isEmpty {
            let removed = rest.prefix(Self.tombstonesPerWrite).map { track($0) }
            rest.removeFirst(removed.count)
            for progress in removed { progress.phase = .writingState }
            let tombstones = removed.map { TransactionRecords.record($0.id, nil) }
            writes.add(tombstones, kind: .sequential, to: &effects) {
                [unowned self] _, effects, now in
                guard coordinatorEpoch != nil else { return }
                for progress in removed {
                    if transactions[progress.id] == nil {
                        observer.record(.expired, id: progress.id)
                    }
                    advance(progress, &effects, now: now)
                }
            }
        }
        return effects
    }

    // MARK: Steps

    private func track(_ id: String) -> TransactionProgress {
        if let progress = inProgress[id] { return progress }
        let progress = TransactionProgress(id: id)
        inProgress[id] = progress
        return progress
    }

    private func markOpen(_ id: String) {
        if open.insert(id).inserted { observer.openTransactionsChanged(by: 1) }
    }

    /// Starts the next step of an id whose previous step has ended.
    private func advance(
        _ progress: TransactionProgress,
        freshID: Int64? = nil,
        _ effects: inout Effects,
        now: Uptime
    ) {
        let id = progress.id
        precondition(inProgress[id] === progress, "a step of \(id), which is no longer tracked")
        let committed = transactions[id]
        progress.phase = .idle
        if committed?.state.isOpen != true, open.remove(id) != nil {
            observer.openTransactionsChanged(by: -1)
        }
        defer {
            precondition(
                progress.phase != .idle || progress.held.isEmpty,
                "\(progress.held.count) requests of \(id) wait, but no step is under way"
            )
            if progress.phase == .idle && !open.contains(id) { inProgress[id] = nil }
            nextDeadline = min(nextDeadline, progress.nextDeadline)
        }
        if let committed, let action = dueMarkers(of: committed, progress) {
            progress.phase = isHeld(id) ? .commitHeld : .writingMarkers
            guard progress.phase == .writingMarkers else {
                return CoverageMark.commitMarkersHeld.hit()
            }
            return effects.actions.append(action)
        }
        if let waiter = hold?.finished(id) {
            effects.replies.append((waiter, TransactionReply(.none)))
        }
        var batch = TransactionBatch(after: committed)
        var needsProducerID = false
        if let committed, committed.state.isPrepared, let outcome = committed.state.outcome {
            precondition(
                progress.unmarked == [],
                "\(id) completes before all its markers are written"
            )
            batch.append(committed.completed(at: clusterTime()))
            batch.events.append(.completed(outcome))
        } else if let committed, progress.timeoutDeadline <= now {
            if let aborted = committed.fenced(freshID: freshID, at: clusterTime()) {
                batch.append(aborted)
                batch.events.append(.timedOut)
            } else {
                needsProducerID = true
            }
        }
        if !needsProducerID {
            needsProducerID = decideHeld(progress, freshID: freshID, into: &batch, &effects)
        }
        if !batch.states.isEmpty {
            write(batch, progress, &effects)
        } else if needsProducerID {
            progress.phase = .allocatingProducerID
            effects.actions.append(.allocateProducerID(id: id))
        }
    }

    private func dueMarkers(
        of metadata: TransactionMetadata,
        _ progress: TransactionProgress
    ) -> TransactionAction? {
        guard metadata.state.isPrepared, let outcome = metadata.state.outcome, let coordinatorEpoch
        else { return nil }
        let unmarked = progress.unmarked ?? metadata.partitions
        progress.unmarked = unmarked
        guard !unmarked.isEmpty else { return nil }
        let marker = TransactionMarker(
            producer: metadata.producer,
            outcome: outcome,
            coordinatorEpoch: coordinatorEpoch
        )
        return .writeMarkers(id: progress.id, marker, metadata.transactionProtocol, unmarked)
    }

    /// Decides held requests in order, until a transaction is prepared.
    ///
    /// - Returns: Whether the next one needs a producer id.
    private func decideHeld(
        _ progress: TransactionProgress,
        freshID: Int64?,
        into batch: inout TransactionBatch,
        _ effects: inout Effects
    ) -> Bool {
        var rules = TransactionRules(
            settings: settings,
            timestamp: clusterTime(),
            freshID: freshID,
            mayCreateID: transactions.count + uncommittedIDs.count < settings.options.maxIDs,
            mayOpenTransaction: open.contains(progress.id)
                || open.count < settings.options.maxOpenTransactions
        )
        while let held = progress.held.first, batch.latest?.state.isPrepared != true {
            let reply: TransactionReply
            switch rules.decide(held.request, on: batch.latest) {
            case .needsProducerID: return true
            case .abortFirst(let aborted):
                batch.append(aborted)
                batch.events.append(.fenced)
                return false
            case .transition(let next, let decided):
                batch.append(next)
                rules.freshID = nil
                reply = decided
            case .reply(let decided): reply = decided
            case .exceeds(let limit):
                observer.record(.refused(limit), id: progress.id)
                // Other transactions end soon, so that request is worth retrying.
                reply = TransactionReply(
                    limit == .openTransactions ? .concurrentTransactions : .policyViolation
                )
            }
            progress.held.removeFirst()
            if batch.states.isEmpty {
                effects.replies.append((held.token, unconfirmed(reply)))
            } else {
                batch.replies.append((held.token, reply))
            }
        }
        return false
    }

    private func write(
        _ batch: TransactionBatch,
        _ progress: TransactionProgress,
        _ effects: inout Effects
    ) {
        let id = progress.id
        progress.phase = .writingState
        if batch.latest?.state.isOpen == true { markOpen(id) }
        let before = transactions[id]
        precondition(!uncommittedIDs.contains(id), "a second write of the new id \(id) in flight")
        if before == nil { uncommittedIDs.insert(id) }
        let records = batch.states.map { TransactionRecords.record(id, $0) }
        writes.add(records, kind: .sequential, to: &effects) { [unowned self] code, effects, now in
            // A write that timed out may have been committed and replayed since.
            let wasReplayed = transactions[id] == batch.latest && before != batch.latest
            let code = wasReplayed ? ErrorCode.none : code
            for (token, reply) in batch.replies {
                effects.replies.append((token, code == .none ? reply : TransactionReply(code)))
            }
            guard coordinatorEpoch != nil else { return }
            uncommittedIDs.remove(id)
            guard code == .none else { return continueAfterFailure(progress, &effects, now: now) }
            for event in batch.events { observer.record(event, id: id) }
            (progress.unmarked, progress.failures) = (nil, 0)
            if let latest = batch.latest, latest.state == .ongoing {
                let deadline = now + Milliseconds(latest.timeoutMilliseconds)
                progress.timeoutDeadline = min(progress.timeoutDeadline, deadline)
            } else {
                progress.timeoutDeadline = .max
            }
            advance(progress, &effects, now: now)
        }
    }

    /// Clients retry their own requests; the coordinator retries its own steps after a backoff.
    private func continueAfterFailure(
        _ progress: TransactionProgress,
        _ effects: inout Effects,
        now: Uptime
    ) {
        guard progress.unmarked != nil || progress.timeoutDeadline <= now else {
            return advance(progress, &effects, now: now)
        }
        progress.backOff(now: now)
        nextDeadline = min(nextDeadline, progress.nextDeadline)
    }

    private func refuseHeld(
        _ progress: TransactionProgress,
        _ code: ErrorCode,
        _ effects: inout Effects
    ) {
        for held in progress.held { effects.replies.append((held.token, TransactionReply(code))) }
        progress.held = []
    }

    private func unconfirmed(_ reply: TransactionReply) -> TransactionReply {
        var reply = reply
        reply.unconfirmedEpoch = coordinatorEpoch
        return reply
    }
}
