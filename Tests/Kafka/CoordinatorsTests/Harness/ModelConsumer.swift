import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// A consumer of group "g" that follows its protocol as the real clients do.
final class ModelConsumer {
    enum Kind: CaseIterable {
        case consumer, eager, cooperative
    }

    private enum Step {
        case heartbeat, join
        case sync([String: ByteSlice])
    }

    static let classicHeartbeatInterval: Milliseconds = 3_000

    let kind: Kind
    let instance: String?
    private(set) var topics: [String]
    private(set) var owned: NamedPartitions = [:]
    /// When the coordinator last responded without an error that ends the membership.
    private(set) var lastContact: Uptime = 0
    private unowned let population: Population
    private var id: String
    private var epoch: Int32 = 0
    private var step: Step
    private var due: Uptime = 0
    private var pending: ReplyToken?
    private var sendsEverything = true
    /// An assignment that takes effect when the application has finished with what it loses.
    private var next: (assignment: NamedPartitions, at: Uptime)?

    private var coordinator: Coordinator { population.coordinator }

    init(_ kind: Kind, name: String, instance: String?, topics: [String], in population: Population)
    {
        (self.kind, self.instance, self.topics, self.population) = (
            kind, instance, topics, population
        )
        (id, step) = kind == .consumer ? (name, .heartbeat) : ("", .join)
    }

    /// Does all that is due; returns whether there was anything.
    func advance() throws -> Bool {
        if let (assignment, time) = next, time <= coordinator.now {
            own(assignment)
            (next, sendsEverything, due) = (nil, true, 0)
        }
        if let token = pending {
            guard !coordinator.isWaiting(token) else { return false }
            pending = nil
            try receive(token)
            return true
        }
        guard due <= coordinator.now else { return false }
        pending = send()
        return true
    }

    func subscribe(to topics: [String]) {
        (self.topics, sendsEverything) = (topics, true)
    }

    /// Gives up its partitions and says so; a static member is expected back.
    func close() {
        own([:])
        disconnect()
        if kind == .consumer {
            coordinator.send(
                Heartbeat(member: id, epoch: instance == nil ? -1 : -2, instance: instance)
            )
        } else if instance == nil {
            var request = LeaveGroupRequest()
            (request.groupId, request.memberId) = ("g", id)
            coordinator.perform { $0.leave(request, version: 2, token: $1, now: coordinator.now) }
        }
    }

    func disconnect() {
        guard let pending else { return }
        coordinator.take(coordinator.shard.clientIsGone(pending, group: "g", now: coordinator.now))
    }

    func own(_ partitions: NamedPartitions) {
        population.move(self, from: owned, to: partitions)
        owned = partitions
    }

    private func send() -> ReplyToken {
        switch step {
        case .heartbeat where kind == .consumer:
            var heartbeat = Heartbeat(member: id, epoch: epoch, instance: instance)
            if sendsEverything {
                (heartbeat.topics, heartbeat.owned, heartbeat.rebalanceTimeout) = (
                    topics, owned, 60_000
                )
                heartbeat.assignor = population.assignor
            }
            sendsEverything = false
            return coordinator.send(heartbeat)
        case .heartbeat:
            var request = HeartbeatRequest()
            (request.groupId, request.memberId, request.generationId) = ("g", id, epoch)
            return coordinator.perform { $0.heartbeat(request, token: $1, now: coordinator.now) }
        case .join:
            if kind == .eager { own([:]) }
            return coordinator.joinClassic(
                id,
                topics: topics,
                owning: owned,
                instance: instance,
                version: 9
            )
        case .sync(let assignments):
            return coordinator.syncClassic(id, generation: epoch, assigning: assignments)
        }
    }

    private func receive(_ token: ReplyToken) throws {
        switch try coordinator.reply(token, #_sourceLocation) {
        case .consumerHeartbeat: receive(try coordinator.result(token))
        case .heartbeat(let response):
            guard succeeded(response.errorCode) else { return }
            due = coordinator.now + Self.classicHeartbeatInterval
        case .join(let response):
            if response.code == .memberIdRequired { id = response.memberId }
            guard succeeded(response.errorCode) else { return }
            (id, epoch) = (response.memberId, response.generationId)
            step = .sync(try assignments(for: response.members))
        case .sync(let response):
            guard succeeded(response.errorCode) else { return }
            let assignment = try Embedded.partitions(in: response.assignment)
            let hasRevoked = loses(by: assignment)
            own(assignment)
            step = hasRevoked ? .join : .heartbeat
            due = hasRevoked ? 0 : coordinator.now + Self.classicHeartbeatInterval
        default: throw Coordinator.WrongReply()
        }
    }

    private func loses(by assignment: NamedPartitions) -> Bool {
        owned.contains { topic, partitions in !Set(partitions).isSubset(of: assignment[topic] ?? [])
        }
    }

    private func receive(_ result: HeartbeatResult) {
        guard result.code == ErrorCode.none, !population.losesResponse() else {
            if [.fencedMemberEpoch, .unknownMemberId, .groupIdNotFound].contains(result.code) {
                own([:])
                (epoch, next) = (0, nil)
            }
            expectTrue(result.code != .invalidRequest)
            expectTrue(result.code != .fencedInstanceId)
            (sendsEverything, due) = (true, coordinator.now + 100)
            return
        }
        (epoch, lastContact) = (result.epoch, coordinator.now)
        due = coordinator.now + Milliseconds(result.interval)
        guard let assignment = result.assignment else { return }
        if assignment == owned {
            next = nil
        } else {
            let delay = loses(by: assignment) ? population.revocationDelay() : 0
            next = (assignment, min(next?.at ?? .max, coordinator.now + delay))
        }
    }

    /// Handles the errors of the classic protocol.
    private func succeeded(_ code: Int16) -> Bool {
        switch ErrorCode(rawValue: code) {
        case ErrorCode.none?:
            lastContact = coordinator.now
            return true
        case .memberIdRequired?, .rebalanceInProgress?: step = .join
        case .illegalGeneration?:
            own([:])
            step = .join
        case .unknownMemberId?, .fencedInstanceId?:
            own([:])
            (id, step) = ("", .join)
        case .notCoordinator?, .coordinatorNotAvailable?:
            if case .sync = step { step = .join }
            due = coordinator.now + 100
        default: Issue.record("a classic member got error \(code)")
        }
        return false
    }

    /// The leader's assignment: sticky, and without the partitions that others still own (KIP-429).
    private func assignments(
        for members: [JoinGroupResponse.JoinGroupResponseMember]
    ) throws -> [String: ByteSlice] {
        let image = coordinator.image
        var input = AssignmentInput(members: [], partitionCounts: [:])
        for topic in image.sortedTopics {
            input.partitionCounts[topic.id] = Int32(topic.partitions.count)
        }
        var owners: [KafkaUUID: [Int32: String]] = [:]
        for member in members {
            let subscription: ConsumerProtocolSubscription = try Embedded.decode(member.metadata)
            var current = PartitionSet()
            for entry in subscription.ownedPartitions {
                let topic = try unwrap(image.topic(entry.topic)).id
                current[topic] = entry.partitions
                for index in entry.partitions {
                    owners[topic, default: [:]][index] = member.memberId
                }
            }
            let topics = subscription.topics.compactMap { image.topic($0)?.id }
            input.members.append(.init(id: member.memberId, topics: topics, current: current))
        }
        var assignments: [String: ByteSlice] = [:]
        for (member, target) in Assignor.uniform.assign(input) {
            var named = NamedPartitions()
            for (topic, partitions) in target {
                let free = partitions.filter { owners[topic]?[$0] ?? member == member }
                if !free.isEmpty { named[try unwrap(image.topic(topic)).name] = free }
            }
            assignments[member] = Embedded.assignment(named)
        }
        return assignments
    }
}
