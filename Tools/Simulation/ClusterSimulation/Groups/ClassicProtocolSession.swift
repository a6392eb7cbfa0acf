import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// A member's side of the classic group protocol, with eager or cooperative rebalances.
///
/// Subscriptions and assignments are in the consumer's format, which a coordinator must read to
/// convert the group.
struct ClassicProtocolSession: MemberSession {
    private enum State {
        case joining, stable
    }

    private(set) var memberID = ""
    private(set) var epoch: Int32?
    private let member: GroupWorkloadMember
    private var state = State.joining

    init(_ member: GroupWorkloadMember) { self.member = member }

    private var group: GroupWorkload { member.group }

    /// Longer than any rebalance.
    private var joinTimeout: Int64 { 2 * group.rebalanceTimeout + .seconds(2) }

    mutating func step() async -> MemberStep {
        if state == .stable { await heartbeat() }
        return state == .joining ? await join() : .proceed
    }

    /// A static member sends nothing, so that its successor inherits its partitions.
    mutating func leave() async {
        guard member.instanceID == nil, !memberID.isEmpty else { return }
        var identity = LeaveGroupRequest.MemberIdentity()
        identity.memberId = memberID
        var request = LeaveGroupRequest()
        request.groupId = group.name
        request.members = [identity]
        _ = await member.ask(request, version: 3)
    }

    private mutating func heartbeat() async {
        var request = HeartbeatRequest()
        request.groupId = group.name
        request.generationId = epoch ?? -1
        request.memberId = memberID
        request.groupInstanceId = member.instanceID
        guard case .response(let response, let leaseEnd) = await member.ask(request, version: 3)
        else { return }
        if response.errorCode == 0 { return await member.adopt(member.owned, leaseEnd: leaseEnd) }
        if response.errorCode == ErrorCode.unknownMemberId.rawValue, leaseEnd != nil,
            group.hasLease(member.name)
        {
            member.report("was removed within its session")
        }
        handleError(response.errorCode, of: .heartbeat)
    }

    private mutating func join() async -> MemberStep {
        if !group.isCooperative { member.loseAll() }
        var subscription = ConsumerProtocolSubscription()
        subscription.topics = member.subscription.names
        subscription.generationId = epoch ?? -1
        subscription.ownedPartitions = ConsumerProtocolCoding.byTopic(member.owned).map {
            var entry = ConsumerProtocolSubscription.TopicPartition()
            (entry.topic, entry.partitions) = $0
            return entry
        }
        var offered = JoinGroupRequest.JoinGroupRequestProtocol()
        offered.name = "simulated"
        offered.metadata = ConsumerProtocolCoding.encode(subscription)
        var request = JoinGroupRequest()
        request.groupId = group.name
        request.sessionTimeoutMs = Int32(group.sessionTimeout / .milliseconds(1))
        request.rebalanceTimeoutMs = Int32(group.rebalanceTimeout / .milliseconds(1))
        request.memberId = memberID
        request.groupInstanceId = member.instanceID
        request.protocolType = "consumer"
        request.protocols = [offered]
        let reply = await member.ask(request, version: 5, within: joinTimeout)
        // A join may admit a removed member again, whose commits are then valid.
        if !group.hasLease(member.name) { group.endLease(of: member.name) }
        switch reply {
        case .notSent: break
        case .noResponse: return .abandonIdentity
        case .response(let response, _) where response.errorCode == 0:
            (memberID, epoch) = (response.memberId, response.generationId)
            member.narrate("has generation \(response.generationId)")
            await sync(after: response)
        case .response(let response, _)
        where response.errorCode == ErrorCode.memberIdRequired.rawValue:
            memberID = response.memberId
            return await join()
        case .response(let response, _): handleError(response.errorCode, of: .joinGroup)
        }
        return .proceed
    }

    private mutating func sync(after joined: JoinGroupResponse) async {
        var request = SyncGroupRequest()
        request.groupId = group.name
        request.generationId = joined.generationId
        request.memberId = memberID
        request.groupInstanceId = member.instanceID
        if joined.leader == memberID { request.assignments = assignments(for: joined.members) }
        let reply = await member.ask(request, version: 3, within: joinTimeout)
        guard case .response(let response, let leaseEnd) = reply else { return }
        guard response.errorCode == 0 else {
            return handleError(response.errorCode, of: .syncGroup)
        }
        guard let assigned = ConsumerProtocolCoding.assignment(response.assignment) else {
            return member.report("got an assignment that cannot be decoded")
        }
        guard member.owned.isSubset(of: assigned) else {
            // The next join reports to the group that these partitions are free.
            await member.client.pause(upTo: .milliseconds(300))
            return member.revoke(member.owned.subtracting(assigned))
        }
        state = .stable
        await member.adopt(assigned, leaseEnd: leaseEnd)
    }

    /// Deals the partitions in turn; one that another member still owns waits for the next round.
    private func assignments(
        for members: [JoinGroupResponse.JoinGroupResponseMember]
    ) -> [SyncGroupRequest.SyncGroupRequestAssignment] {
        var subscribers: [(id: String, topics: [String], owned: Set<TopicPartition>)] = []
        for entry in members.sorted(by: { $0.memberId < $1.memberId }) {
            guard let (topics, owned) = ConsumerProtocolCoding.subscription(entry.metadata) else {
                member.report("got a subscription that cannot be decoded")
                continue
            }
            subscribers.append((entry.memberId, topics, owned))
        }
        var assigned: [String: Set<TopicPartition>] = [:]
        for (turn, partition) in member.client.world.topicPartitions.enumerated() {
            let candidates = subscribers.filter { $0.topics.contains(partition.topic) }
            guard !candidates.isEmpty else { continue }
            let owner = candidates[turn % candidates.count].id
            if subscribers.contains(where: { $0.id != owner && $0.owned.contains(partition) }) {
                continue
            }
            assigned[owner, default: []].insert(partition)
        }
        return subscribers.map { subscriber in
            var entry = SyncGroupRequest.SyncGroupRequestAssignment()
            entry.memberId = subscriber.id
            entry.assignment = ConsumerProtocolCoding.encode(assigned[subscriber.id] ?? [])
            return entry
        }
    }

    private mutating func handleError(_ code: Int16, of api: APIKey) {
        member.narrate("gets error \(code) from \(api)")
        switch ErrorCode(rawValue: code) {
        case .rebalanceInProgress: state = .joining
        case .illegalGeneration:
            member.loseAll()
            state = .joining
        case .unknownMemberId, .fencedInstanceId:
            member.loseAll()
            (memberID, epoch, state) = ("", nil, .joining)
        default: member.handleCoordinatorError(code, of: api)
        }
    }
}
