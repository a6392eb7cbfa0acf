import KafkaMessages
import KafkaProtocol
import Platform

/// What a successful heartbeat's response says, in either protocol.
struct HeartbeatOutcome {
    let epoch: Int32
    /// `nil` if it has not changed.
    var assigned: Set<TopicPartition>?
    /// With nothing left to revoke, the member cannot be removed before its session ends.
    var renewsLease = false
}

/// The messages of a protocol in which the coordinator assigns, and a member only sends heartbeats.
protocol HeartbeatMessages {
    associatedtype Request: KafkaRequest

    static var version: Int16 { get }

    /// A heartbeat with its ids and its epoch, and nothing else.
    func bare(memberID: String, epoch: Int32) -> Request
    /// Adds all of the member's other fields.
    func completed(_ bare: Request) -> Request
    /// Adds only what has changed between two complete heartbeats.
    func changes(from old: Request, to new: Request, in bare: Request) -> Request
    func errorCode(of response: Request.Response) -> Int16
    /// `followsLast` if no response to this member can have been lost since the previous call.
    mutating func read(_ response: Request.Response, followsLast: Bool) -> HeartbeatOutcome
}

/// A member's side of the reconciliation that consumer groups (KIP-848) and streams groups share.
struct HeartbeatSession<Messages: HeartbeatMessages>: MemberSession {
    /// How far the coordinator's view of the member may be ahead of the member's own.
    private enum Knowledge {
        case current
        /// One response was lost, so the coordinator must still accept the member's epoch.
        case oneBehind
        /// Several were lost, and the coordinator may fence the member.
        case severalBehind
        /// Until the next join: a request may arrive late, or a deposed coordinator has responded.
        case unreliable

        mutating func loseResponse() {
            if self != .unreliable { self = self == .current ? .oneBehind : .severalBehind }
        }
    }

    let memberID: String
    private(set) var epoch: Int32?
    private let member: GroupWorkloadMember
    private var messages: Messages
    private var assigned: Set<TopicPartition> = []
    private var knowledge = Knowledge.current
    /// The last heartbeat with all its fields, if it succeeded; the next may omit what is equal.
    private var acknowledged: Messages.Request?

    init(_ member: GroupWorkloadMember, memberID: String, _ messages: Messages) {
        self.member = member
        self.memberID = memberID
        self.messages = messages
    }

    mutating func step() async -> MemberStep {
        // Revoking takes time, during which heartbeats go on.
        if member.client.generator.chance(1, in: 2) {
            member.revoke(member.owned.subtracting(assigned))
        }
        let bare = messages.bare(memberID: memberID, epoch: epoch ?? 0)
        let full = messages.completed(bare)
        var request = full
        if let acknowledged, member.client.generator.chance(1, in: 2) {
            request = messages.changes(from: acknowledged, to: full, in: bare)
        }
        switch await member.ask(request, version: Messages.version) {
        case .notSent: break
        case .noResponse:
            guard epoch != nil else { return .abandonIdentity }
            (knowledge, acknowledged) = (.unreliable, nil)
        case .response(let response, let leaseEnd):
            acknowledged = nil
            let code = messages.errorCode(of: response)
            if leaseEnd == nil && code == 0 { knowledge = .unreliable }
            if member.isChurning && member.client.generator.chance(1, in: 10) {
                member.narrate("loses a response")
                knowledge.loseResponse()
            } else if code != 0 {
                handleError(code, isFromCoordinator: leaseEnd != nil)
            } else {
                acknowledged = full
                await handle(response, leaseEnd: leaseEnd)
            }
        }
        return .proceed
    }

    mutating func leave() async {
        let staysAssigned = member.instanceID != nil && member.client.generator.chance(3, in: 4)
        let request = messages.bare(memberID: memberID, epoch: staysAssigned ? -2 : -1)
        _ = await member.ask(request, version: Messages.version)
    }

    mutating func handle(_ response: Messages.Request.Response, leaseEnd: Int64?) async {
        let followsLast = knowledge == .current && epoch != nil
        let outcome = messages.read(response, followsLast: followsLast)
        if outcome.epoch < epoch ?? 1 {
            member.report("went from epoch \(epoch ?? 0) to \(outcome.epoch)")
        }
        if outcome.epoch != epoch { member.narrate("has epoch \(outcome.epoch)") }
        let outdated = followsLast && epoch != outcome.epoch ? epoch : nil
        epoch = outcome.epoch
        if knowledge != .unreliable { knowledge = .current }
        assigned = outcome.assigned ?? assigned
        // The rebalance timeout may be running unless the response shows nothing left to revoke.
        guard member.owned.isSubset(of: assigned) else { return }
        await member.adopt(assigned, leaseEnd: outcome.renewsLease ? leaseEnd : nil)
        if let outdated, member.isChurning, member.client.generator.chance(1, in: 3) {
            await member.commitLate(memberID: memberID, epoch: outdated)
        }
    }

    private mutating func handleError(_ code: Int16, isFromCoordinator: Bool) {
        let error = ErrorCode(rawValue: code)
        switch error {
        case .unknownMemberId, .groupIdNotFound, .fencedMemberEpoch, .fencedInstanceId:
            let mayBeBehind = knowledge == .severalBehind || knowledge == .unreliable
            if isFromCoordinator, member.group.hasLease(member.name),
                error != .fencedMemberEpoch || !mayBeBehind
            {
                member.report("was fenced within its session, with error \(code)")
            }
            member.narrate("is fenced with error \(code)")
            member.loseAll()
            (epoch, assigned, knowledge) = (nil, [], .current)
        // The instance's previous session has not expired, or the feature level is too low.
        case .unreleasedInstanceId where epoch == nil: break
        case .unsupportedVersion: break
        default:
            // The heartbeat's records may still be committed.
            knowledge.loseResponse()
            member.handleCoordinatorError(code, of: Messages.Request.apiKey)
        }
    }
}
