import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime
import Security
import WriteAheadLog

/// The cluster's metadata on this node.
///
/// It decides commands while it leads Raft group 0, forwards them to the leader otherwise, and
/// publishes committed changes to the node. Group 0 is the partition `__chronik_metadata`-0. Only
/// committed records change the image.
package actor MetadataService: LoopActor, MetadataStore, MetadataWriter, ReplicatedState {
    package static let timeout = Nanoseconds.seconds(30)
    package static let pause = Nanoseconds.milliseconds(20)

    package nonisolated let loop: EventLoop
    package nonisolated let replicatedLog: ReplicatedLog

    /// The shard that hosts the metadata partition.
    package nonisolated let shard: PartitionShard
    private let wal: GroupCommitWAL
    let nodeID: NodeID
    /// The incarnation of this process; see `NodeIncarnation`.
    package nonisolated let incarnation: UInt64
    private let published: PublishedImage
    let clock: ClusterClock
    private var generator: SeededGenerator
    private(set) var pipeline: DecisionPipeline
    /// The last published image, while applied changes are unpublished; waiters resume only after
    /// publication.
    private var unpublished: MetadataImage?
    private(set) var partition: Partition?
    /// Sends calls to the leader; `nil` on a standalone node.
    private(set) var network: (any NodeCalls)?
    private var owner: (any MembershipObserver)?
    /// The other nodes, in the order in which they are asked while this node is not a group member.
    private var others: [NodeID] = []
    /// When this node last registered as a broker.
    private var registeredAt: MonotonicTime = 0
    /// Reads, and decisions without records, that wait for a position to be settled or applied.
    private var waiting: [Waiting] = []
    private var producerIDs: Range<Int64> = 0..<0
    /// Receives each change that the node must act on, in order.
    private var follow: ((MetadataDelta) -> Void)?
    private var unreadable: UnreadableMetadata?
    private var observers: [any MetadataObserver] = []
    /// The epoch of this node's registration; 0 before it registers.
    private(set) var brokerEpoch: BrokerEpoch = 0
    package nonisolated let authorizer: Authorizer
    let log = Logger("metadata")
    private let acknowledgement: MetadataAcknowledgement
    private var early: EarlyAcknowledgements
    private let protection: (any CredentialProtection)?

    private struct Waiting {
        let isOver: (DecisionPipeline, _ end: Offset) -> Bool
        let continuation: UnsafeContinuation<Void, Never>
    }

    package init(
        loop: EventLoop,
        shard: PartitionShard,
        wal: GroupCommitWAL,
        settings: MetadataController.Settings,
        incarnation: UInt64,
        snapshotRecords: Int64,
        acknowledgement: MetadataAcknowledgement,
        metrics: MetricsRegistry,
        protection: (any CredentialProtection)?,
        policy: NodePolicy,
        published: PublishedImage,
        clock: ClusterClock,
        generator: SeededGenerator
    ) {
        self.loop = loop
        self.shard = shard
        self.wal = wal
        self.incarnation = incarnation
        replicatedLog = ReplicatedLog(
            shard: shard,
            snapshots: SnapshotPolicy(leastRecords: snapshotRecords)
        )
        self.acknowledgement = acknowledgement
        early = EarlyAcknowledgements(in: metrics)
        self.protection = protection
        authorizer = Authorizer(policy, published: published)
        nodeID = settings.nodeID
        self.published = published
        self.clock = clock
        self.generator = generator
        pipeline = DecisionPipeline(settings: settings)
    }

    /// Opens the metadata's log and takes part in its group.
    package func start(
        recovered: RecoveredGroup?,
        beginning: MetadataImage.Partition.Beginning,
        votedUpTo: Term = .zero,
        rollback: Rollback? = nil
    ) async throws {
        let configuration = EffectiveTopicConfiguration { key in
            switch key.name {
            case "max.message.bytes": "67108864"
            // The log below a snapshot is deleted in whole segments.
            case "segment.bytes": "16777216"
            default: key.defaultValue
            }
        }
        let start = PartitionStart(
            id: MetadataPartition.id,
            topicID: .zero,
            groupID: MetadataPartition.groupID,
            configuration: configuration,
            beginning: beginning,
            votedUpTo: votedUpTo,
            recovered: recovered,
            abstention: rollback?.ofMetadata,
            state: self
        )
        partition = try await shard.start(start)
        // Freeing space by deleting a topic needs a metadata write.
        partition?.replica.writeKind = .metadata
    }

    /// Returns the committed image, and passes each later change to `follow`.
    package func onChange(_ follow: @escaping @Sendable (MetadataDelta) -> Void) -> MetadataImage {
        notifyApplied()
        self.follow = follow
        return pipeline.committed
    }

    /// The observer first gets the current voters, and the leadership if this node has it.
    package func addObserver(_ observer: any MetadataObserver) {
        observers.append(observer)
        if let partition {
            observer.votersChanged(to: GroupMembers(partition.replica.info.membership).voters)
        }
        if pipeline.isLeading { observer.leadershipChanged(isLeader: true) }
    }

    func registered(epoch: BrokerEpoch) {
        (brokerEpoch, registeredAt) = (epoch, clock.system.monotonic)
    }

    /// Waits until the write-ahead log has a record of the metadata; false if it cannot be written.
    package func waitForFirstRecord() async -> Bool {
        guard let replica = partition?.replica else { return false }
        if replica.storage.hasDurableState { return true }
        await withUnsafeContinuation { done in replica.whenRemembered { done.resume() } }
        return replica.storage.hasDurableState
    }

    /// Other nodes can be asked from now on.
    func connect(_ network: any NodeCalls, others: [NodeID], owner: (any MembershipObserver)?) {
        self.owner = owner
        self.network = network
        self.others = others
    }

    // MARK: Following the log

    package nonisolated func makeLoader() -> any StateLoader { MetadataLoader(for: self) }

    package nonisolated func replay(_ batch: RecordBatch) throws {
        do throws(UnreadableMetadata) {
            let records = try MetadataLoader.records(in: batch)
            onLoop { $0.apply(records, of: batch) }
        } catch {
            onLoop { $0.halt(because: error) }
            throw error
        }
    }

    /// Ends the node, which must not serve with users and ACLs that it cannot update.
    func halt(because error: UnreadableMetadata) {
        // Before the log is open, `start` throws the error.
        guard partition != nil else { return }
        unreadable = error
        owner?.nodeWasRefused(.unreadableMetadata("\(error)"))
    }

    package nonisolated func leadershipChanged(to epoch: LeaderEpoch?) {
        onLoop { $0.leadershipChanged(epoch) }
    }

    package nonisolated func membershipChanged(to membership: Membership) {
        let voters = GroupMembers(membership).voters
        onLoop { for observer in $0.observers { observer.votersChanged(to: voters) } }
    }

    private func apply(_ records: [MetadataRecord], of batch: RecordBatch) {
        if unpublished == nil {
            unpublished = pipeline.committed
            loop.execute { [weak self] in self?.onLoop { $0.notifyApplied() } }
        }
        let level = pipeline.committed.featureLevel
        pipeline.replay(records)
        logFeatureLevel(since: level)
        reportLost(early.committed(batch))
        let image = pipeline.committed
        let stateRecords =
            image.partitionCount + image.brokers.count + image.security.recordCount
            + image.delegationTokens.count + image.tables.count
        replicatedLog.snapshotIfDue(stateRecords: stateRecords) {
            await MetadataSnapshots.write(in: self)
        }
    }

    /// Replaces the state with the image of the whole log, which may differ from the log followed
    /// before.
    func startOver(with image: MetadataImage) {
        partition = replicatedLog.partition
        // A client that learns of a topic may ask another node for it next.
        partition?.replica.messenger.sendsCommitsAtOnce = true
        if pipeline.isLeading { leadershipChanged(nil) }
        notifyApplied()
        let before = pipeline.committed
        pipeline.restore(image)
        logFeatureLevel(since: before.featureLevel)
        reportLost(early.replaced(below: appliedEnd))
        notifyObservers(changesSince: before, isSnapshot: true)
        resumeWaiting()
    }

    private func logFeatureLevel(since before: FeatureLevel) {
        let level = pipeline.committed.featureLevel
        guard level != before else { return }
        log.info("the feature level is finalized", ["level": "\(level)"])
    }

    private func reportLost(_ count: Int) {
        guard count > 0 else { return }
        log.error(
            "changes of the metadata that this node acknowledged are lost: it ceased to lead before"
                + " a majority had them",
            ["count": "\(count)"]
        )
    }

    /// Publishes all changes applied since the last call.
    ///
    /// It runs once per turn of the loop, because it has to compare two images.
    package func notifyApplied() {
        guard let before = unpublished else { return }
        unpublished = nil
        notifyObservers(changesSince: before)
        resumeWaiting()
    }

    private func notifyObservers(changesSince before: MetadataImage, isSnapshot: Bool = false) {
        if pipeline.committed.security.hasCredentials { protection?.protect() }
        published.publish(pipeline.committed)
        // A node on an old copy takes this group above the terms of all partitions.
        let epoch = max(
            pipeline.committed.restore?.epoch ?? 0,
            pipeline.committed.topics.highestEpochFloor
        )
        partition?.replica.expectTerms(above: max(0, epoch).term)
        guard let follow else { return }
        let delta =
            isSnapshot
            ? MetadataDelta(from: before, toSnapshot: pipeline.committed)
            : MetadataDelta(from: before, to: pipeline.committed)
        if !delta.isEmpty || before.featureLevel != pipeline.committed.featureLevel {
            follow(delta)
        }
        for observer in observers { observer.imageChanged(delta, in: self) }
    }

    private func leadershipChanged(_ epoch: LeaderEpoch?) {
        notifyApplied()
        if let epoch {
            pipeline.begin(term: epoch.term.rawValue)
        } else {
            // A follower's replica may have failed.
            guard pipeline.isLeading else { return resumeWaiting() }
            pipeline.end()
        }
        resumeWaiting()
        for observer in observers { observer.leadershipChanged(isLeader: epoch != nil) }
    }

    var appliedEnd: Offset { replicatedLog.end }

    private func resumeWaiting() {
        guard !waiting.isEmpty else { return }
        let end = appliedEnd
        for waiter in exchange(&waiting, with: []) {
            if waiter.isOver(pipeline, end) {
                waiter.continuation.resume()
            } else {
                waiting.append(waiter)
            }
        }
    }

    private func wait(
        until isOver: @escaping (DecisionPipeline, _ end: Offset) -> Bool
    ) async {
        await suspend(unless: unpublished == nil && isOver(pipeline, appliedEnd)) {
            waiting.append(Waiting(isOver: isOver, continuation: $0))
        }
    }

    // MARK: Writing

    package nonisolated var image: MetadataImage { published.current }

    var isLeading: Bool { pipeline.isLeading }

    /// The error that took this node's metadata replica offline.
    package var fault: (any Error)? { partition?.fault }

    var hasFailed: Bool { fault != nil }

    /// The metadata leader, as far as this node knows.
    ///
    /// It is `nil` once the replica has failed, since it then receives no updates.
    package var leader: NodeID? {
        guard let partition, !partition.hasFailed else { return nil }
        return pipeline.isLeading
            ? nodeID : partition.replica.info.leader.map(\.node)
    }

    /// The incarnations of this node and of those whose heartbeats arrive.
    var runningNodes: [NodeID: UInt64] {
        var running = network?.livePeers ?? [:]
        running[nodeID] = incarnation
        return running
    }

    package func view() -> ClusterNode.View {
        .init(image: pipeline.committed, group: partition?.replica.info, leader: leader)
    }

    package func write(_ command: MetadataCommand) async throws(MetadataError) -> MetadataResult {
        try await write(command, for: nil)
    }

    /// A leader on another node authorizes the command again, by `client`.
    ///
    /// Success means that the change is in force on this node, unless it only asks for a number.
    package func write(
        _ command: MetadataCommand,
        for client: ClientIdentity?
    ) async throws(MetadataError) -> MetadataResult {
        var command = command
        if image.featureLevel >= .level4, let client {
            command.principal = client.principal.description
            // Without its groups, the leader must not store the client as an author of dead letters.
            if client.groups.isEmpty || image.featureLevel >= .level6 {
                (command.host, command.groups) = (client.host, client.groups)
            }
        }
        let client = client.flatMap { published.forwarded($0, by: nodeID) }
        let deadline = clock.system.monotonic + Self.timeout
        while true {
            let attempt = await attempt(command, deadline, for: client)
            switch attempt {
            case .responded(let response, let position):
                let isApplied = await waitForPosition(position, until: deadline)
                guard isApplied || command.onlyAsksForNumber else {
                    throw .init(
                        .requestTimedOut,
                        "the metadata leader has processed the request, but node \(nodeID) has not"
                            + " applied the result; check it on another node"
                    )
                }
                return response
            case .refused(let failure): throw failure
            case .notLeading(let failure), .unknown(let failure):
                if case .unknown = attempt { command.isRetry = true }
                guard clock.system.monotonic < deadline, !hasFailed else {
                    // An earlier attempt may still be committed, whatever kept this one from starting.
                    let isOpen = command.isRetry && failure.code != .kafkaStorageError
                    throw isOpen ? .init(.requestTimedOut, failure.message) : failure
                }
                await loop.sleep(for: Self.pause)
            }
        }
    }

    func attempt(
        _ command: MetadataCommand,
        _ deadline: MonotonicTime,
        for client: ForwardedClient? = nil
    ) async -> MetadataAttempt {
        if let unreadable { return .refused(.init(.kafkaStorageError, "\(unreadable)")) }
        if pipeline.isLeading { return await decide(command) }
        guard let network, let leader = leader ?? nextToAsk(), leader != nodeID else {
            return .notLeading(
                .init(
                    hasFailed ? .kafkaStorageError : .coordinatorNotAvailable,
                    "the metadata has no leader at the moment"
                )
            )
        }
        let left = max(1, deadline - clock.system.monotonic)
        do {
            return try await network.send(
                MetadataCallHandler.writeCall,
                client?.prepended(to: command.encoded()) ?? command.encoded(),
                to: leader,
                within: min(left, .seconds(5))
            )
        } catch {
            guard case .failed(let error) = error else {
                return .unknown(.init(.requestTimedOut, "node \(leader) sent a malformed response"))
            }
            let failure = MetadataError(
                .requestTimedOut,
                "node \(leader), which leads the metadata, did not respond: \(error)"
            )
            switch error {
            case .timedOut, .unreachable: return .unknown(failure)
            case .refused, .overloaded: return .notLeading(failure)
            case .tooLarge: return .refused(failure)
            }
        }
    }

    /// Picks the next node to try as the leader.
    ///
    /// No leader contacts a node that is not a member yet, or that was given up while it was down
    /// and does not know it.
    private func nextToAsk() -> NodeID? {
        guard let replica = partition?.replica, !others.isEmpty,
            brokerEpoch == 0 || !GroupMembers(replica.info.membership).contains(nodeID)
        else { return nil }
        others.append(others.removeFirst())
        // A copy of this node at another address receives no heartbeats, and must not register in
        // its place.
        return others.last.flatMap { network?.livePeers[$0] == nil ? nil : $0 }
    }

    func decide(_ command: MetadataCommand) async -> MetadataAttempt {
        // The last space on a full disk is reserved for commands that free space.
        if command.consumesSpace, wal.pressure.admission(of: .internalRecord) == .refuse {
            return .refused(.init(.kafkaStorageError, "the disk is full"))
        }
        if case .undo(.expire) = command.request, case let age = UndoPolicy(image).retention,
            age > 0,
            !shard.localNode.clusterClock.mayExpire(after: age)
        {
            return .refused(.init(.invalidRequest, "the metadata leader's clock is not trusted"))
        }
        let isEarly = acknowledgement == .leader && command.mayBeAcknowledgedEarly
        let (running, now) = (runningNodes, clock.now)
        var hasRecords = false
        let attempt = await decide(until: isEarly ? .written : .committed) { controller in
            let decision =
                if case .registerBroker(let broker, _) = command.request {
                    FeatureFinalization.register(
                        broker,
                        by: command,
                        running: running,
                        with: &controller
                    )
                } else {
                    controller.handle(command, at: now)
                }
            hasRecords = !decision.records.isEmpty
            return decision
        }
        guard case .responded = attempt, !hasRecords, !isEarly else { return attempt }
        // No commit has shown that this node still leads. A successor may have changed what the
        // command found to be in order.
        do {
            try await confirmLeading()
            return attempt
        } catch {
            return .notLeading(error)
        }
    }

    /// Decides on this node, and waits until the decision is committed or, if `point` allows, on
    /// the local disk.
    package func decide(
        until point: AppendPoint = .committed,
        _ body: (inout MetadataController) -> Decision<MetadataResult>,
        onCommitted: ((_ offset: Offset) -> Void)? = nil
    ) async -> MetadataAttempt {
        #if CHRONIK_PLANT
        let point = PlantedMistake.inForce == .decisionNotAwaited ? .written : point
        #endif
        let pending: DecisionPipeline.Pending<MetadataResult>
        do throws(MetadataError) {
            if wal.pressure.admission(of: .metadata) == .refuse {
                throw .init(.kafkaStorageError, "the disk is full")
            }
            let failedDisks = shard.localNode.failedDisks.nodes
            pending = try pipeline.decide { controller in
                controller.avoid(failedDisks: failedDisks)
                return body(&controller)
            }
        } catch {
            return error.code == .notController ? .notLeading(error) : .refused(error)
        }
        if !pending.records.isEmpty {
            guard let partition else { preconditionFailure("a decision without a log") }
            let epoch = partition.leaderEpoch ?? -1
            // Appended without suspending, so that the log has the decisions in order.
            let append = append(pending.records, until: point)
            if let refusal = append.result, refusal.error != .none {
                pipeline.withdraw(pending)
                // Leadership is being transferred, and nothing was appended.
                return refusal.error == .notLeaderOrFollower
                    ? .notLeading(makeError(refusal)) : .refused(makeError(refusal))
            }
            let result = await append.wait()
            guard result.error == .none else {
                return partition.hasFailed
                    ? .refused(makeError(result)) : .unknown(makeError(result))
            }
            let offset = result.baseOffset
            if point == .written, pipeline.state(of: pending.ticket) == .waiting {
                early.add(offset: offset, epoch: epoch)
                return respond(pending, position: -1)
            }
            onCommitted?(offset)
        }
        await wait { pipeline, _ in pipeline.state(of: pending.ticket) != .waiting }
        guard pipeline.state(of: pending.ticket) == .committed else {
            return .unknown(.init(.requestTimedOut, "the metadata's leader changed meanwhile"))
        }
        return respond(pending, position: appliedEnd)
    }

    /// Commits records that the leader decides on its own; does nothing on another node.
    func commitIfLeading(_ body: @Sendable (inout MetadataDraft) -> Void) async {
        guard pipeline.isLeading else { return }
        _ = await decide { $0.maintain(body) }
    }

    private func respond(
        _ pending: DecisionPipeline.Pending<MetadataResult>,
        position: Offset
    ) -> MetadataAttempt {
        do {
            return .responded(try pending.result.get(), position: position)
        } catch {
            return .refused(error)
        }
    }

    private func append(_ records: [MetadataRecord], until point: AppendPoint) -> PendingAppend {
        if records.contains(where: \.holdsCredential) { protection?.protect() }
        var builder = RecordBatchBuilder(baseTimestamp: clock.now.rawValue)
        for record in records { builder.append(key: nil, value: record.encoded()) }
        return replicatedLog.append(
            [builder.finish()],
            until: point,
            timeoutMilliseconds: Int32(Self.timeout.inMilliseconds.rawValue)
        )
    }

    private func makeError(_ result: AppendResult) -> MetadataError {
        .init(result.error, result.message ?? "the metadata could not be committed")
    }

    /// Waits until so much of the log is applied here; false at the deadline, or if the replica fails.
    func waitForPosition(_ position: Offset, until deadline: MonotonicTime) async -> Bool {
        await wait(before: deadline) { _, end in end >= position }
        return appliedEnd >= position
    }

    /// Returns once all configured nodes are registered, or this one has been for two seconds.
    ///
    /// A node of a new cluster may serve a moment before the last has registered; a topic that is
    /// made then would lack that broker.
    package func waitForFellowNodes() async {
        let (deadline, others) = (registeredAt + .seconds(2), others)
        guard clock.system.monotonic < deadline else { return }
        await wait(before: deadline) { pipeline, _ in
            others.allSatisfy { pipeline.committed.broker($0) != nil }
        }
    }

    private func wait(
        before deadline: MonotonicTime,
        until isOver: @escaping (DecisionPipeline, _ end: Offset) -> Bool
    ) async {
        guard unpublished != nil || !isOver(pipeline, appliedEnd) else { return }
        let timer = loop.schedule(in: max(1, deadline - clock.system.monotonic)) {
            [weak self] in
            self?.onLoop {
                $0.notifyApplied()
                $0.resumeWaiting()
            }
        }
        await wait { [clock, weak partition] in
            isOver($0, $1) || clock.system.monotonic >= deadline || partition?.hasFailed == true
        }
        timer.cancel()
    }

    // MARK: Unique ids

    package func newTopicID() -> KafkaUUID { KafkaUUID(from: &generator) }

    /// Returns a producer id that was never used.
    package func nextProducerID() async throws(MetadataError) -> Int64 {
        // A link's source has used the ids below the floor.
        if producerIDs.lowerBound < published.current.links.producerIDFloor { producerIDs = 0..<0 }
        while producerIDs.isEmpty {
            let response = try await write(
                MetadataCommand(.allocateProducerIDs(broker: nodeID, epoch: brokerEpoch))
            )
            guard case .producerIDs(let first, let count) = response else { throw response.failure }
            if producerIDs.isEmpty { producerIDs = first..<first + count }
        }
        let id = producerIDs.lowerBound
        producerIDs = id + 1..<producerIDs.upperBound
        return id
    }
}
