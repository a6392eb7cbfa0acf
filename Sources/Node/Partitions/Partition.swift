import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// A partition on this node: its Raft replica, its log, and the requests that wait for either.
///
/// Confined to the loop of its shard. Offsets are assigned here, when a batch is proposed.
/// Committed batches come back through ``PartitionStateMachine`` in the same order.
package final class Partition: @unchecked Sendable {
    // Unchecked: confined to the shard's loop.

    /// How many producers without a transaction a log that checks no sequences may accumulate.
    ///
    /// Forgetting them scans the whole table, so it is not done at every commit.
    private static let maxUnneededProducers = 256

    /// The name, which changes when the topic is deleted and kept, or the deletion is undone.
    package private(set) var id: TopicPartition
    /// See ``MetadataImage/Topic/isKept``.
    package private(set) var isKept: Bool { didSet { fetches.changed() } }
    /// The name of its directory, which never changes.
    package let directory: TopicPartition
    package let topicID: KafkaUUID
    package let groupID: UInt64
    /// Whether the partition belongs to an internal topic.
    package let isInternal: Bool
    package let log: PartitionLog
    package let replica: PartitionReplica
    private let stateMachine: PartitionStateMachine
    private let clock: ClusterClock
    package var loop: EventLoop { stateMachine.context.loop }
    package var configuration: EffectiveTopicConfiguration {
        didSet {
            loop.preconditionInEventLoop()
            updateRequiredReplicas()
            updateRules()
        }
    }
    private var knownRules = PartitionRules()

    /// The offset of the next batch; it is ahead of the log end by the uncommitted records.
    package private(set) var nextOffset: Offset
    /// By tag, the last command of each feature that ``propose(command:)`` has taken in this term.
    private var proposedCommands: [UInt8: any FeatureCommand] = [:]
    /// The term this replica leads in; `nil` while it does not lead.
    package private(set) var leaderEpoch: LeaderEpoch? { didSet { fetches.changed() } }
    /// The replica serves only above this epoch, because clients ignore a leader below an epoch
    /// that they know for the topic name.
    private var epochFloor: LeaderEpoch
    /// The error that took the replica offline.
    package private(set) var fault: (any Error)? { didSet { fetches.changed() } }
    package var hasFailed: Bool { fault != nil }
    package private(set) var isRemoved = false { didSet { fetches.changed() } }
    private let inSync: InSyncTable
    /// How many voters must have a batch for acks=all; 0 if a majority is enough.
    private var requiredReplicas = 0

    private let purgatory = ProducePurgatory()
    private var isListedForTimeouts = false
    /// The offsets below which proposed commands are to delete the records.
    package internal(set) var pendingDeletions: [Offset] = []
    let fetches = PartitionFetches()
    package let traffic = PartitionTraffic()
    let events: PartitionEvents
    private let memory: PartitionMemory
    /// When this replica learned of the current leader; `.max` without one.
    private(set) var hasLeaderSince = MonotonicTime.max

    init(
        _ start: PartitionStart,
        replica: PartitionReplica,
        stateMachine: PartitionStateMachine,
        inSync: InSyncTable,
        events: PartitionEvents,
        clock: ClusterClock
    ) {
        (id, isKept, directory) = (start.id, start.id.isKept, start.directory)
        (topicID, groupID, epochFloor) = (start.topicID, start.groupID, start.epochFloor)
        isInternal = InternalTopic(rawValue: id.topic) != nil
        self.replica = replica
        self.stateMachine = stateMachine
        configuration = start.configuration
        self.inSync = inSync
        self.events = events
        self.clock = clock
        log = stateMachine.log
        nextOffset = log.logEndOffset
        memory = PartitionMemory(events.shard.memory.stateMemory, states: stateMachine.states)
        memory.charge(for: log)
        fetches.follow(log)
        replica.delegate = self
        updateRequiredReplicas()
        updateRules()
    }

    /// Whether consumers are expected to read this replica's segments.
    var servesConsumers: Bool { leaderEpoch != nil && !isInternal }

    /// False for internal topics, whose owners truncate them whatever the cleanup policy says.
    package var isCompacted: Bool { configuration.compaction != nil && !isInternal }

    /// Also true after compaction is turned off, because committed compactions still run.
    package var usesCompaction: Bool { isCompacted || log.sections[.compaction] != nil }

    /// Whether this replica uploads when it leads: the topic asks for it and the node has a store.
    package var isUploading: Bool { log.configuration.localRetention != nil }

    /// The features' rules for this partition, as of the last applied entry.
    var rules: PartitionRules {
        if stateMachine.haveFeaturesChanged { updateRules() }
        return knownRules
    }

    /// Whether a feature's state has grown beyond a fixed size; cheap enough to ask at every commit.
    package var hasFeatureState: Bool { rules.stateBytes > 0 }

    private func updateRules() {
        stateMachine.haveFeaturesChanged = false
        let cachedWrites = knownRules.cachesWrites
        knownRules = PartitionRules()
        for (index, state) in stateMachine.states.enumerated() {
            let asked = log.features[opening: state].rules(under: configuration)
            knownRules.add(asked)
            if !isRemoved { memory.charge(asked.stateBytes, forState: index) }
        }
        guard knownRules.cachesWrites != cachedWrites, !isRemoved else { return }
        events.cachingChanged(in: self, to: knownRules.cachesWrites)
    }

    /// Must be called after every change to the log's producers or aborted transactions.
    func chargeMemory() {
        guard !isRemoved, memory.charge(for: log), log.retainsForgottenProducers else { return }
        log.requireCheckpoint()
        events.flusher.requestFlush(self)
    }

    /// Forgets the producers that have no open transaction, however recently they wrote.
    ///
    /// A log that checks no sequences, such as a mirror's, needs a producer only to end its
    /// transaction.
    private func forgetUnneededProducers() {
        let unneeded = log.producers.producers.count - log.producers.transactions.open.count
        if unneeded > Self.maxUnneededProducers { log.producers.expire(before: .max) }
    }

    // MARK: Producing

    /// Appends a batch and settles `slot` of `wait`, at once or when the batch reaches `point`.
    ///
    /// With a single voter, durable and committed are the same moment. If `min.insync.replicas`
    /// exceeds a majority, "committed" means that that many replicas have the batch.
    func append(
        _ batch: RecordBatch,
        firstNewProducerID: Int64 = 0,
        bumpsEpoch: Bool = false,
        until point: AppendPoint = .committed,
        to wait: ProduceWait,
        slot: Int
    ) {
        let needsReplicas = requiredReplicas > 0 && point == .committed
        do {
            if needsReplicas { try checkInSync(batch) }
            let (result, state) = try propose(
                batch,
                at: wait.arrival.cluster,
                firstNewProducerID: firstNewProducerID,
                bumpsEpoch: bumpsEpoch
            )
            if state == .committed, !needsReplicas { return wait.settle(slot, result) }
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .acknowledgedAtAppend { return wait.settle(slot, result) }
            #endif
            let last = state == .committed ? -1 : result.baseOffset + Int64(batch.lastOffsetDelta)
            let produce = expect(result, lastOffset: last, until: point, wait, slot)
            switch state {
            case .proposed(let index) where needsReplicas: awaitReplicas(produce, through: index)
            case .proposed(let index) where point == .written && !replica.isAlone:
                purgatory.awaitDisk(produce, at: index)
            case .proposed: purgatory.awaitCommit(produce)
            case .uncommitted where !needsReplicas: purgatory.awaitCommit(ofRetry: produce)
            case .uncommitted, .committed: awaitReplicas(produce, through: nil)
            }
        } catch {
            wait.settle(slot, error.result)
        }
    }

    /// A batch's state in the log; the index of a retried batch is unknown.
    private enum BatchState: Equatable {
        case proposed(LogIndex)
        case uncommitted
        case committed
    }

    private func expect(
        _ result: AppendResult,
        lastOffset: Offset,
        until point: AppendPoint,
        _ wait: ProduceWait,
        _ slot: Int
    ) -> ProducePurgatory.Produce {
        wait.expect(slot, result)
        if !isListedForTimeouts {
            isListedForTimeouts = true
            events.produceWaits(in: self)
        }
        // The request's timeout is for replication; a wait for only the local disk gets extra time.
        let awaitsOnlyDisk = point == .written || replica.isAlone
        return ProducePurgatory.Produce(
            wait: wait,
            slot: slot,
            lastOffset: lastOffset,
            deadline: wait.deadline + (awaitsOnlyDisk ? ProduceWait.diskTimeout : 0)
        )
    }

    private func propose(
        _ batch: RecordBatch,
        at now: ClusterTime,
        firstNewProducerID: Int64,
        bumpsEpoch: Bool
    ) throws(AppendError) -> (AppendResult, BatchState) {
        guard !hasFailed else { throw AppendError(failure) }
        // Check this before the sequence. Otherwise a producer's first batch would be refused, and
        // its later batches reported as out of order.
        guard let epoch = leaderEpoch, replica.takesProposals(in: epoch.term) else {
            throw AppendError(.notLeaderOrFollower)
        }
        let maxBytes = RecordRules.longestBatch
        guard batch.bytes.count <= maxBytes else {
            throw AppendError(
                .messageTooLarge,
                "a batch of \(batch.bytes.count) bytes; the limit is \(maxBytes)"
            )
        }
        if batch.hasProducer, !isInternal, let cause = memory.refusal(of: batch, in: log) {
            log.producers.refuse(batch)
            throw cause
        }
        switch log.producers.check(
            batch,
            now: now,
            firstNewProducerID: firstNewProducerID,
            bumpsEpoch: bumpsEpoch
        ) {
        case .new: break
        case .duplicate(let offset, let time):
            CoverageMark.duplicateAcknowledged.hit()
            return (result(baseOffset: offset, logAppendTime: time), .committed)
        case .duplicatePending(let offset, let time):
            CoverageMark.duplicatePendingAcknowledged.hit()
            return (result(baseOffset: offset, logAppendTime: time), .uncommitted)
        case .sendAgain:
            // Every client retries this error, and takes it to mean that nothing was written.
            throw AppendError(
                .notEnoughReplicas,
                "the partition lacks earlier batches of this producer; send the batch again"
            )
        case .overLimit(let message):
            log.producers.refuse(batch)
            throw AppendError(.policyViolation, message)
        case .rejected(let code):
            CoverageMark.sequenceRefused.hit()
            throw AppendError(code)
        }
        let time = configuration.usesLogAppendTime ? clock.timestamp : RecordBatch.noTimestamp
        if configuration.usesLogAppendTime { batch.setLogAppendTime(time) }
        batch.assign(baseOffset: nextOffset, leaderEpoch: epoch)
        let index: LogIndex
        do {
            index = try replica.propose(
                RaftPayload(batch.bytes),
                announcesCommit: isInternal || fetches.haveUsedFollowers
            )
        } catch {
            log.producers.refuse(batch)
            throw AppendError(proposing: error)
        }
        log.producers.stage(batch, now: now)
        if !batch.isControl {
            traffic.produced(records: batch.recordCount, bytes: batch.bytes.count)
        }
        let base = nextOffset
        nextOffset += Int64(batch.lastOffsetDelta) + 1
        return (result(baseOffset: base, logAppendTime: time), .proposed(index))
    }

    private func result(baseOffset: Offset, logAppendTime: Int64) -> AppendResult {
        AppendResult(
            baseOffset: baseOffset,
            logAppendTime: logAppendTime,
            logStartOffset: log.visibleStartOffset
        )
    }

    /// Confirms that no other replica had become leader when this was called.
    package func confirmsLead() async -> Bool {
        if replica.isAlone { return true }
        let term = replica.info.term
        guard (try? await replica.readIndex()) != nil else { return false }
        // A replica that is deposed meanwhile gets the read index from its successor.
        let info = replica.info
        return info.isLeader && info.term == term
    }

    /// Fails the produces that have timed out; their batches may still be committed.
    func expireProduces(at time: MonotonicTime) { purgatory.expire(at: time) }

    /// Returns true if no produce waits; the next waiting produce then registers the partition with
    /// the shard again.
    func leavesTimeoutList() -> Bool {
        if purgatory.isEmpty { isListedForTimeouts = false }
        return !isListedForTimeouts
    }

    /// Fails all waiting produces because the log is unwritable; their batches may still commit.
    func refuseProduces() { purgatory.failAll(with: .kafkaStorageError) }

    // MARK: Other writers

    /// Counts a batch that the leader has proposed at its own offsets, as a mirror does.
    package func advanceNextOffset(over batch: RecordBatch) {
        precondition(batch.baseOffset == nextOffset, "\(batch.baseOffset) after \(nextOffset)")
        nextOffset = batch.nextOffset
    }

    /// Proposes a command that replaces its feature's state.
    package func propose<Command: FeatureCommand>(command: Command) throws(RaftError) {
        try replica.propose(RaftPayload(PartitionCommand.feature(command.entry).encoded()))
        proposedCommands[Command.tag] = command
    }

    /// It may be committed by now; `nil` if this leader has proposed none.
    package func lastProposed<Command: FeatureCommand>(_ type: Command.Type) -> Command? {
        proposedCommands[Command.tag] as? Command
    }

    // MARK: More replicas than a majority

    private func updateRequiredReplicas() {
        requiredReplicas =
            isInternal ? 0 : replica.votersBeyondMajority(configuration.minInSyncReplicas)
        completeReplicated()
    }

    /// Refuses a batch if fewer replicas are in sync than `min.insync.replicas` requires.
    private func checkInSync(_ batch: RecordBatch) throws(AppendError) {
        guard leaderEpoch != nil else { return }
        let count = replica.votersInSync(inSync)
        guard count < requiredReplicas else { return }
        log.producers.refuse(batch)
        throw AppendError(
            .notEnoughReplicas,
            "replicas in sync: \(count); min.insync.replicas asks for \(requiredReplicas)"
        )
    }

    /// Waits for the required replicas; `index` is `nil` for a retried batch.
    private func awaitReplicas(_ produce: ProducePurgatory.Produce, through index: LogIndex?) {
        purgatory.awaitReplicas(produce, at: index ?? replica.info.lastIndex)
        // The replicas may already have the batch, and then no later event completes the produce.
        if index == nil { completeReplicated() }
    }

    private func completeReplicated() {
        guard purgatory.awaitsReplicas else { return }
        purgatory.replicated(
            through: requiredReplicas > 0
                ? replica.index(heldBy: requiredReplicas) : replica.lastIndex,
            committedBelow: log.logEndOffset
        )
    }

    /// Fails the waiting produces if too few replicas remain in sync.
    ///
    /// Their batches are in the log, and an idempotent producer may resend them.
    func refuseUnmet() {
        guard purgatory.awaitsReplicas, replica.votersInSync(inSync) < requiredReplicas else {
            return
        }
        purgatory.failAwaitingReplicas(with: .notEnoughReplicasAfterAppend)
    }

    // MARK: Leadership

    /// Whether the replica leads in the term; a restored partition may not serve yet.
    package func isElected(in term: Term) -> Bool {
        !isRemoved && !hasFailed && replica.isReadyLeader && replica.info.term == term
    }

    package func serve(in term: Term) {
        let epoch = LeaderEpoch(term)
        guard epoch > epochFloor else { return campaignAboveFloor() }
        // Only a topic whose deletion was undone has epochs at or below its floor.
        if let first = log.epochs.entries.first, first.epoch <= epochFloor {
            let later = log.epochs.entries.first { $0.epoch > epochFloor }?.startOffset
            log.producers.resumedAt = max(log.producers.resumedAt, later ?? log.logEndOffset)
        }
        leadershipChanged(epoch)
    }

    private func campaignAboveFloor() {
        events.shard.loop.execute { [self] in replica.campaign(above: epochFloor.term) }
    }

    /// Renames the partition; the replica keeps running, and its proposals may still be committed.
    func rename(to new: TopicPartition) {
        // A standalone node's epoch may already be above the floor, and then no election sets
        // `resumedAt`.
        if isKept { log.producers.resumedAt = log.logEndOffset }
        (id, isKept) = (new, new.isKept)
    }

    func raiseEpochFloor(to floor: LeaderEpoch) {
        guard floor > epochFloor else { return }
        epochFloor = floor
        replica.expectTerms(above: floor.term)
        guard let epoch = leaderEpoch, epoch <= epochFloor else { return }
        leadershipChanged(nil)
        campaignAboveFloor()
    }

    /// Transfers the leadership to the best follower, if there is one that can lead.
    ///
    /// Returns the follower that was asked.
    @discardableResult
    func handOver(avoiding avoided: Set<NodeID> = []) -> NodeID? {
        guard
            let successor = DiskFullStepDown.successor(
                of: replica.status,
                linked: replica.manager.peers,
                avoiding: avoided
            )
        else { return nil }
        // If this fails, the next check of the disk or failed read tries again.
        try? replica.transferLeadership(to: successor)
        return successor.node
    }

    private func leadershipChanged(_ epoch: LeaderEpoch?) {
        loop.preconditionInEventLoop()
        leaderEpoch = epoch
        log.producers.dropStaged()
        (nextOffset, proposedCommands) = (log.logEndOffset, [:])
        if epoch == nil {
            // An idempotent producer may resend these batches: the next leader knows which of them
            // are in the log before it accepts any.
            if !purgatory.isEmpty { CoverageMark.leadershipLostWhileProducing.hit() }
            purgatory.failAll(with: hasFailed ? failure : .notLeaderOrFollower)
        }
        announceLeadership()
    }

    /// Notifies the replicated state first, so that it is ready before requests are routed here.
    private func announceLeadership() {
        let epoch = leaderEpoch
        stateMachine.replicatedLog?.leadershipChanged(to: epoch)
        events.leadershipChanged(of: self, to: epoch)
    }

    // MARK: Fetching

    /// Checks that this replica leads, and that the client's leader epoch matches (KIP-320).
    package func checkLeadership(clientEpoch: LeaderEpoch) -> ErrorCode? {
        if hasFailed { return failure }
        guard let leaderEpoch else { return .notLeaderOrFollower }
        if clientEpoch < 0 || clientEpoch == leaderEpoch { return nil }
        return clientEpoch < leaderEpoch ? .fencedLeaderEpoch : .unknownLeaderEpoch
    }

    /// The leader to report to a client that asked the wrong node, as far as this replica knows.
    ///
    /// It is never this node, which is not ready yet or is handing over: clients that are sent back
    /// here would retry in a tight loop.
    package var knownLeader: KnownLeader? {
        guard !hasFailed else { return nil }
        let info = replica.info
        let other = info.leader == replica.manager.replicaID ? nil : info.leader
        return KnownLeader(
            id: other?.node,
            epoch: LeaderEpoch(info.term)
        )
    }

    /// Whether a follower has all committed entries, except those that the transport may still hold.
    func isCaughtUp(_ follower: PeerStatus, in status: RaftStatus) -> Bool {
        follower.match >= status.commit
            || replica.transportDelay > 0
                && inSync.voters(of: groupID, in: status.term)?.contains(follower.id) == true
    }

    var sharesTrimmedLog: Bool {
        get { stateMachine.sharesTrimmedLog }
        set { stateMachine.sharesTrimmedLog = newValue }
    }

    /// Checks whether a consumer may read here; any replica can serve below its high watermark
    /// (KIP-392).
    ///
    /// `mayFollow` says whether the client supports fetching from a follower.
    func checkReadable(clientEpoch: LeaderEpoch, offset: Offset, mayFollow: Bool) -> ErrorCode? {
        if offset < log.logStartOffset, let refusal = startRefusal { return refusal }
        guard leaderEpoch == nil, mayFollow, !hasFailed, !isRemoved else {
            return checkLeadership(clientEpoch: clientEpoch)
        }
        guard let leader = knownLeader, leader.id != nil else { return .notLeaderOrFollower }
        if clientEpoch >= 0 && clientEpoch != leader.epoch {
            return clientEpoch < leader.epoch ? .fencedLeaderEpoch : .unknownLeaderEpoch
        }
        // The leader may have more.
        return offset > log.logEndOffset ? .offsetNotAvailable : nil
    }

    /// The error for an offset below the log start.
    ///
    /// A follower's log may start later than the leader's, so only the leader makes a consumer
    /// reset its position.
    var outOfRange: ErrorCode { leaderEpoch == nil ? .notLeaderOrFollower : .offsetOutOfRange }

    /// The error of a failed replica; it sends clients to the other replicas, if there are any.
    private var failure: ErrorCode { replica.isAlone ? .kafkaStorageError : .notLeaderOrFollower }

    // MARK: Damage

    /// Records damage that a read of the segments has found.
    package func report(_ damage: SegmentDamage) {
        loop.preconditionInEventLoop()
        guard !isRemoved, log.recordDamage(damage) else { return }
        announceDamage()
    }

    func announceDamage() {
        CoverageMark.segmentDamageFound.hit(groupID)
        events.damageFound(in: self)
    }

    /// Requests a rebuild of the segment's indexes if the last read found them damaged.
    package func checkIndexes(of segment: Segment) {
        guard segment.files.isIndexDamaged, log.damage(of: segment).isEmpty, !isRemoved else {
            return
        }
        events.damageFound(in: self)
    }

    // MARK: Removal

    /// Stops the replica of a deleted partition, and fails all waiting requests.
    func remove() {
        guard !isRemoved else { return }
        isRemoved = true
        CoverageMark.partitionRemoved.hit()
        replica.stop(handsOver: false)
        ended(.unknownTopicOrPartition)
    }

    /// Removes the replica from this node, while the group continues without it.
    ///
    /// - Parameter durable: Called with `true` once its vote is durable; its files may then be
    ///   deleted.
    func retire(_ durable: @escaping @Sendable (Bool) -> Void) {
        guard !isRemoved else { return durable(true) }
        isRemoved = true
        CoverageMark.partitionRetired.hit()
        replica.remove(written: durable)
        ended(.notLeaderOrFollower)
    }

    private func ended(_ error: ErrorCode) {
        loop.preconditionInEventLoop()
        leaderEpoch = nil
        memory.release()
        purgatory.failAll(with: error)
        announceLeadership()
        events.removed(self)
    }
}

extension Partition: ReplicaDelegate {
    package func replica(_ replica: PartitionReplica, leads: Bool, in term: Term) {
        guard leads else { return leadershipChanged(nil) }
        if !events.defersServing(self, in: term) { serve(in: term) }
    }

    package func replica(
        _ replica: PartitionReplica,
        leaderChangedTo leader: ReplicaID?,
        in term: Term
    ) {
        let known = KnownLeader(
            id: leader?.node,
            epoch: LeaderEpoch(term)
        )
        hasLeaderSince = leader == nil ? .max : clock.system.monotonic
        fetches.changed()
        events.leaderChanged(of: self, to: known)
    }

    package func replica(_ replica: PartitionReplica, membershipChangedTo membership: Membership) {
        updateRequiredReplicas()
        fetches.changed()
        stateMachine.replicatedLog?.membershipChanged(to: membership)
    }

    package func replica(_ replica: PartitionReplica, persistedThrough index: LogIndex) {
        purgatory.persisted(through: index)
    }

    package func entriesApplied(by replica: PartitionReplica) {
        loop.preconditionInEventLoop()
        switch stateMachine.halt {
        case .forked(let index): return replica.fail(.logConflict(index: index, commit: index))
        case .replayFailed(let error): return replica.fail(.storageFailed, because: error)
        case nil: break
        }
        let end = log.logEndOffset
        if nextOffset < end { nextOffset = end }
        purgatory.committed(below: end)
        completeReplicated()
        if !rules.checksSequences { forgetUnneededProducers() }
        chargeMemory()
        events.committed(self)
        if stateMachine.hasHidingChanged {
            stateMachine.hasHidingChanged = false
            events.hidingChanged(in: self)
        }
    }

    package func turnEnded(for replica: PartitionReplica) { completeReplicated() }

    package func releaseWanted(by replica: PartitionReplica) { events.releaseWanted(self) }

    package func replica(
        _ replica: PartitionReplica,
        lostEntriesAfter last: LogIndex,
        commit: LogIndex
    ) {
        events.lostEntries(of: self, after: last, commit: commit)
    }

    package func replica(_ replica: PartitionReplica, isStale peer: ReplicaID) -> Bool {
        events.shard.localNode.published.read {
            $0.partition(ofGroup: groupID)?.assignment.isStale(on: peer.node) == true
        }
    }

    package func replica(_ replica: PartitionReplica, failedWith error: any Error) {
        fault = error
        leadershipChanged(nil)
        events.failed(self, with: error)
    }
}
