import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// The only member of its group, with the behaviour of a real client library.
///
/// It keeps its positions in memory, by topic name, resets one that is out of range, and reads the
/// committed offset only when it is assigned a partition. Once removed, it commits again before it rejoins.
struct SwarmConsumer: SwarmProcess {
    private enum State {
        case polling
        /// It was removed, and the application has not noticed yet.
        case removed(committingAs: MemberIdentity, until: Int64)
    }

    private static let session = Int64.milliseconds(Int64(SwarmPlan.sessionTimeout))
    private static let removals: [ErrorCode] = [
        .unknownMemberId, .groupIdNotFound, .illegalGeneration, .rebalanceInProgress,
        .fencedMemberEpoch,
    ]

    private let group: String
    private let client: SwarmClient
    private let library: ClientLibrary
    /// librdkafka's admin client, which keeps the coordinator that it has found.
    private let lagMonitor: SwarmClient
    /// Java's consumer without a rebalance listener does so, while the application works on its batch.
    private let rejoinsInBackground: Bool
    private var membership: any SwarmMembership
    private var state = State.polling
    /// When the last heartbeat that succeeded was sent.
    private var lastHeartbeat: Int64 = 0
    private var positions: [TopicPartition: Int64] = [:]
    private var committed: [TopicPartition: Int64] = [:]

    private var site: SwarmSite { client.site }

    init(of group: String, _ client: SwarmClient) {
        (self.group, self.client) = (group, client)
        lagMonitor = SwarmClient("\(group)-monitor", of: client.site)
        lagMonitor.coordinators.client.software = ClientLibrary.librdkafka.software
        switch group {
        case SwarmPlan.classicGroup:
            library = client.site.choose([.java, .librdkafka, .aiokafka])
            membership = ClassicMembership(of: group, library, client)
        default:
            let isJava = group == SwarmPlan.streamsGroup || !client.site.chance(oneIn: 3)
            library = isJava ? .java : .librdkafka
            membership = HeartbeatMembership(of: group, library, client)
        }
        rejoinsInBackground =
            group == SwarmPlan.consumerGroup && library == .java && client.site.chance(oneIn: 3)
        client.coordinators.client.software = library.software
        client.site.world.onNarrate?("\(group) starts with the client \(library)")
    }

    mutating func step(isStalled: Bool) async {
        switch state {
        case .removed(let identity, let until):
            // Beyond max.poll.interval.ms, as after skipped days, Java joins only in the next poll.
            let interval = Int64.milliseconds(Int64(HeartbeatMembership.maxPollInterval))
            if rejoinsInBackground, site.now <= lastHeartbeat + interval {
                _ = await membership.heartbeat()
            }
            await commitAfterRemoval(as: membership.identity ?? identity)
            if site.now >= until { (state, positions) = (.polling, [:]) }
        case .polling:
            if membership.assigned.isEmpty || site.chance(oneIn: 2) { await heartbeat() }
            for partition in membership.assigned.keys.sorted() where !isStalled {
                await poll(partition)
            }
            // Automatic commits lag behind.
            let isDue =
                positions == committed
                ? library.repeatsUnchangedOffsets && site.chance(oneIn: 12) : site.chance(oneIn: 2)
            if isDue { await commit() }
            if site.chance(oneIn: 4) { _ = await fetchOffsets(nil, with: lagMonitor) }
        }
    }

    mutating func close() async {
        if case .removed(let identity, _) = state {
            await commitAfterRemoval(as: membership.identity ?? identity)
        } else {
            await commit()
        }
        await membership.leave()
        lagMonitor.close()
    }

    // MARK: Records

    private mutating func poll(_ partition: TopicPartition) async {
        if positions[partition] == nil { positions[partition] = await firstPosition(in: partition) }
        guard let position = positions[partition] else { return }
        switch await client.fetch(partition, from: position, wait: 0) {
        case .failed: break
        case .outOfRange:
            guard let start = await client.offset(.earliest, of: partition) else { return }
            site.world.narrate("\(group) resets \(partition) from \(position) to \(start)")
            CoverageMark.consumerReset.hit()
            positions[partition] = start
        case .fetched(let fetched):
            positions[partition] = fetched.next
            for record in fetched.records { site.swarm.ledger.deliver(record.id, to: group) }
            site.world.counts.polled += fetched.records.count
            guard !fetched.records.isEmpty else { return }
            if group == SwarmPlan.consumerGroup { SwarmFeature.consumerProtocol.mark.hit() }
            if group == SwarmPlan.streamsGroup { SwarmFeature.streamsProtocol.mark.hit() }
        }
    }

    private mutating func firstPosition(in partition: TopicPartition) async -> Int64? {
        let response = await fetchOffsets([partition], with: client)
        guard response?.errorCode == 0, let found = response?.topics.first?.partitions.first,
            found.errorCode == 0
        else { return nil }
        site.world.onNarrate?("\(group) finds offset \(found.committedOffset) for \(partition)")
        return found.committedOffset < 0
            ? await client.offset(.earliest, of: partition) : found.committedOffset
    }

    private func fetchOffsets(
        _ partitions: [TopicPartition]?,
        with client: SwarmClient
    ) async -> OffsetFetchResponse? {
        let request = OffsetFetchRequest(group: group, partitions)
        let response = await client.askCoordinator(of: group, request, version: 5) { $0.errorCode }
        if client.coordinators.client.software == ClientLibrary.librdkafka.software,
            response?.errorCode == ErrorCode.notCoordinator.rawValue
        {
            site.world.report(.wrongResponse, "librdkafka hangs on NOT_COORDINATOR for \(group)")
        }
        return response
    }

    // MARK: Commits

    private mutating func commit() async {
        guard let identity = membership.identity, let error = await commit(as: identity) else {
            return
        }
        if membership.rejoins(afterCommit: error) { handle(error) }
    }

    private mutating func commitAfterRemoval(as identity: MemberIdentity) async {
        // After its session, no coordinator can distinguish such a member from a consumer without a group.
        if identity == .anonymous, site.now > lastHeartbeat + Self.session / 2 { return }
        if await commit(as: identity) != nil { CoverageMark.removedMemberCommitted.hit() }
    }

    /// `nil` without a request or a response.
    private mutating func commit(as identity: MemberIdentity) async -> ErrorCode? {
        guard !positions.isEmpty else { return nil }
        var request = OffsetCommitRequest(group: group, positions)
        (request.memberId, request.generationIdOrMemberEpoch) = (identity.id, identity.epoch)
        let code = await client.askCoordinator(of: group, request, version: 9) {
            $0.topics.first?.partitions.first?.errorCode
        }?.topics.first?.partitions.first?.errorCode
        if code == 0 {
            let offsets = positions.sorted { $0.key < $1.key }.map(\.1)
            site.world.onNarrate?("\(group) commits \(offsets) with epoch \(identity.epoch)")
            committed = positions
            site.world.counts.commits += 1
        }
        return code.flatMap(ErrorCode.init(rawValue:))
    }

    // MARK: Membership

    private mutating func heartbeat() async {
        let (before, sentAt) = (membership.assigned, site.now)
        guard let error = await membership.heartbeat() else { return }
        guard error == .none else { return handle(error) }
        lastHeartbeat = sentAt
        positions = positions.filter { membership.assigned[$0.key] == before[$0.key] }
    }

    private mutating func handle(_ error: ErrorCode) {
        guard Self.removals.contains(error) else { return }
        site.world.narrate("\(group) loses its partitions with error \(error.rawValue)")
        guard let identity = membership.resign(after: error), !positions.isEmpty else {
            (state, positions) = (.polling, [:])
            return
        }
        // The batch in hand may take longer than a session.
        let busy = site.choose([0, 0, Self.session / 3, 2 * Self.session])
        state = .removed(committingAs: identity, until: site.now + busy)
    }
}
