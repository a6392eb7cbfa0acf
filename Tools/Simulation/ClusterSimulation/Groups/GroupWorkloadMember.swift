import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// One incarnation of a consumer process in one group protocol.
protocol MemberSession {
    var memberID: String { get }
    /// The member epoch or generation; `nil` until the member has joined.
    var epoch: Int32? { get }

    /// Sends the next heartbeat, or joins.
    mutating func step() async -> MemberStep
    mutating func leave() async
}

enum MemberStep {
    case proceed
    /// A join got no response and may still arrive, where it would displace a successor with the
    /// same ids. No coordinator can prevent that, so the member starts over with new ones.
    case abandonIdentity
}

/// A consumer or a stream thread that joins, commits, stalls, leaves, crashes and restarts.
///
/// It reads no records; ``GroupMember`` does that.
final class GroupWorkloadMember: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private enum Exit {
        case leave, crash, abandonIdentity
    }

    let name: String
    let client: SimulatedClient
    unowned let group: GroupWorkload
    private(set) var subscription: MemberSubscription
    /// The partitions that it believes it owns, even after its lease has ended.
    private(set) var owned: Set<TopicPartition> = []
    private(set) var usesConsumerProtocol = false
    private(set) var hasEnded = false
    private let isStatic: Bool
    /// Static members of streams groups need feature level 4.
    private var mayBeStatic = true
    private var identities = 0
    private var coordinator: Int32?

    private var world: ClusterWorld { client.world }

    init(_ name: String, of group: GroupWorkload, in world: ClusterWorld) {
        self.name = name
        self.group = group
        let client = SimulatedClient(name, in: world)
        self.client = client
        // A static member that restarts between the two rounds of a cooperative rebalance starts no
        // second round, in Kafka too.
        isStatic = !group.isCooperative && client.generator.chance(1, in: 3)
        subscription = MemberSubscription(all: group.topics)
    }

    var instanceID: String? { isStatic && mayBeStatic ? "\(name)-i\(identities)" : nil }

    /// Whether the member misbehaves and changes; it stops when the faults do.
    var isChurning: Bool { !world.isHealed && !client.isCalm }

    func run() async {
        var incarnations = 0
        while !world.areGroupsEnding {
            incarnations += 1
            usesConsumerProtocol = group.usesConsumerProtocol
            var session = startSession(memberID: "\(name)-\(incarnations)")
            let exit = await work(&session)
            loseAll()
            narrate("ends: \(exit)")
            switch exit {
            case .leave: await session.leave()
            case .crash: client.closeAll()
            case .abandonIdentity: identities += 1
            }
            await client.pause(upTo: .milliseconds(client.generator.chance(1, in: 4) ? 3_000 : 300))
        }
        hasEnded = true
    }

    private func startSession(memberID: String) -> any MemberSession {
        guard group.protocols != .streams else {
            mayBeStatic = world.nodes.contains { $0.image.featureLevel >= .level4 }
            return HeartbeatSession(self, memberID: memberID, StreamsHeartbeats(self))
        }
        resubscribe(allowsPattern: usesConsumerProtocol)
        guard usesConsumerProtocol else { return ClassicProtocolSession(self) }
        return HeartbeatSession(self, memberID: memberID, ConsumerHeartbeats(self))
    }

    private func work(_ session: inout any MemberSession) async -> Exit {
        while !world.areGroupsEnding {
            guard await session.step() == .proceed else { return .abandonIdentity }
            await client.rest(upTo: .milliseconds(500), atMost: group.sessionTimeout / 3)
            guard isChurning else { continue }
            if usesConsumerProtocol != group.usesConsumerProtocol, client.generator.chance(1, in: 3)
            {
                return .leave
            }
            switch client.generator.below(60) {
            case 0..<2: return .leave
            case 2: return .crash
            case 3..<5:
                narrate("stalls")
                await client.pause(upTo: 2 * group.sessionTimeout)
                await commit(as: session)
            case 5..<8 where usesConsumerProtocol: resubscribe(allowsPattern: true)
            case 8..<18: await commit(as: session)
            default: break
            }
        }
        return .leave
    }

    private func resubscribe(allowsPattern: Bool) {
        subscription = MemberSubscription(
            of: group.topics,
            allowsPattern: allowsPattern,
            &client.generator
        )
        narrate("subscribes to \(subscription.names) and /\(subscription.pattern)/")
    }

    func narrate(_ text: @autoclosure () -> String) { world.onNarrate?("\(name) \(text())") }

    // MARK: The coordinator

    enum Reply<Response> {
        /// `leaseEnd` is `nil` if the node had been deposed as coordinator, or was still loading.
        case response(Response, leaseEnd: Int64?)
        case notSent
        case noResponse
    }

    func ask<Request: KafkaRequest>(
        _ request: Request,
        version: Int16,
        within timeout: Int64 = .seconds(3)
    ) async -> Reply<Request.Response> {
        guard let node = await findCoordinator(), let connection = await client.connection(to: node)
        else {
            coordinator = nil
            return .notSent
        }
        let leaseEnd = group.leaseEnd(grantedBy: node)
        guard
            let response = await client.ask(
                connection,
                of: node,
                request,
                version: version,
                within: timeout
            )
        else {
            coordinator = nil
            return .noResponse
        }
        return .response(response, leaseEnd: leaseEnd)
    }

    private func findCoordinator() async -> Int32? {
        if let coordinator { return coordinator }
        let found = await client.coordinator(of: group.name, within: .seconds(2))
        if let found { coordinator = found }
        return coordinator
    }

    /// Handles an error that says nothing about the member; any other is a violation.
    func handleCoordinatorError(_ code: Int16, of api: APIKey) {
        switch ErrorCode(rawValue: code) {
        case .notCoordinator, .coordinatorNotAvailable: coordinator = nil
        case .coordinatorLoadInProgress: break
        default: report("got error \(code) from \(api)")
        }
    }

    func report(_ what: String) { world.report(.wrongResponse, "\(name) \(what)") }

    // MARK: Partitions

    /// Takes an assignment from which nothing is left to revoke.
    func adopt(_ assigned: Set<TopicPartition>, leaseEnd: Int64?) async {
        let gained = assigned.subtracting(owned)
        owned = assigned
        if let leaseEnd { group.grant(assigned, to: name, until: leaseEnd) }
        guard !gained.isEmpty else { return }
        narrate("gains \(gained.sorted())")
        guard let coordinator, client.generator.chance(1, in: 3) else { return }
        let partitions = world.topicPartitions.filter(gained.contains)
        _ = await CommittedOffsets.ask(
            client,
            coordinator,
            group: group.name,
            partitions,
            process: name
        )
    }

    func revoke(_ partitions: Set<TopicPartition>) {
        guard !partitions.isEmpty else { return }
        narrate("revokes \(partitions.sorted())")
        owned.subtract(partitions)
        group.release(partitions, of: name)
    }

    func loseAll() {
        revoke(owned)
        group.endLease(of: name)
    }

    /// Commits an offset for one partition, which must fail if another member has taken it over.
    private func commit(as session: any MemberSession) async {
        let partitions = world.topicPartitions.filter(owned.contains)
        guard let epoch = session.epoch, !partitions.isEmpty else { return }
        let partition = partitions[client.generator.below(partitions.count)]
        let successor = group.ledger.successor(of: name, for: partition)
        guard await commit(partition, memberID: session.memberID, epoch: epoch), let successor
        else {
            return
        }
        world.report(
            .twoOwners,
            "\(name) committed for \(partition) after \(successor) took it over"
        )
    }

    /// Commits in an earlier epoch for a partition that it does not own, which must fail (KIP-1251).
    func commitLate(memberID: String, epoch: Int32) async {
        let partitions = world.topicPartitions.filter { !owned.contains($0) }
        guard !partitions.isEmpty else { return }
        let partition = partitions[client.generator.below(partitions.count)]
        guard await commit(partition, memberID: memberID, epoch: epoch) else { return }
        world.report(.twoOwners, "\(name) committed for \(partition) in its old epoch \(epoch)")
    }

    /// Returns whether the commit was acknowledged.
    private func commit(_ partition: TopicPartition, memberID: String, epoch: Int32) async -> Bool {
        let offset = group.nextOffset()
        var request = OffsetCommitRequest(group: group.name, [partition: offset])
        (request.memberId, request.generationIdOrMemberEpoch) = (memberID, epoch)
        request.groupInstanceId = instanceID
        world.record(.commit(.invoke, process: name, group: group.name, partition, offset: offset))
        var outcome = HistoryEvent.Phase.unknown
        if case .response(let response, _) = await ask(request, version: 9) {
            outcome = Self.outcome(ofCommit: response)
        }
        world.record(.commit(outcome, process: name, group: group.name, partition, offset: offset))
        if outcome == .ok { world.counts.commits += 1 }
        return outcome == .ok
    }

    private static func outcome(ofCommit response: OffsetCommitResponse) -> HistoryEvent.Phase {
        let code = response.topics.first?.partitions.first?.errorCode
        switch code.flatMap(ErrorCode.init(rawValue:)) {
        case .some(.none): return .ok
        case .unknownMemberId, .illegalGeneration, .staleMemberEpoch, .fencedInstanceId,
            .rebalanceInProgress:
            return .fail
        default: return .unknown
        }
    }
}
