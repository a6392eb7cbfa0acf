import ClusterMetadata
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// A share consumer process that accepts, releases, rejects, renews, stalls, closes and crashes.
final class ShareWorker: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private enum Exit { case close, crash }

    static let requestTimeout = Int64.seconds(1)
    /// This many deliveries may fail even if the group begins only after the faults.
    private static let minFailingDeliveries = 40

    unowned let group: SimulatedShareGroup
    private(set) var memberID = ""
    private(set) var hasEnded = false
    /// The nodes that may yet act on a request of this member that got no response.
    var uncertainNodes: Set<Int32> = []
    /// It has got a job that crashes it.
    var isPoisoned = false
    private let coordinator: RetryingClient
    private var epoch: Int32 = 0
    private var nextHeartbeat: Int64 = 0
    private var assigned: [TopicPartition: KafkaUUID] = [:]
    private var sessions: [Int32: SimulatedShareSession] = [:]
    private var decisions = 0

    var client: SimulatedClient { coordinator.client }
    var world: ClusterWorld { client.world }
    var now: Int64 { client.loop.clock.monotonicNanoseconds }

    init(_ name: String, of group: SimulatedShareGroup, in world: ClusterWorld) {
        self.group = group
        coordinator = RetryingClient(name, requestTimeout: Self.requestTimeout, in: world)
    }

    func chance(oneIn count: Int) -> Bool { client.generator.chance(1, in: count) }

    func narrate(_ text: @autoclosure () -> String) {
        world.onNarrate?("\(now / 1_000_000) ms: \(client.name) \(text())")
    }

    private var misbehaves: Bool { !world.isHealed || decisions < Self.minFailingDeliveries }

    func run() async {
        var incarnations = 0
        while !group.isEnding {
            guard !group.isAbsent(at: now) else {
                await client.pause(upTo: .milliseconds(200))
                continue
            }
            incarnations += 1
            isPoisoned = false
            memberID = world.producerName("\(client.name)-\(incarnations)")
            (epoch, nextHeartbeat, assigned, uncertainNodes) = (0, 0, [:], [])
            let exit = await work()
            narrate("ends: \(exit)")
            for (_, session) in sessions.sorted(by: { $0.key < $1.key }) {
                if exit == .close { await session.close() }
                session.disconnect()
            }
            sessions = [:]
            if exit == .close { _ = await heartbeat(epoch: -1) }
            client.closeAll()
            await client.pause(upTo: .milliseconds(200))
        }
        hasEnded = true
    }

    private func work() async -> Exit {
        while !group.isEnding, !group.isAbsent(at: now) {
            if now >= nextHeartbeat { await keepMembership() }
            let isBusy = await visitLeaders()
            if isPoisoned { return .crash }
            let longest = Int64.milliseconds(world.shape.groupSessionMilliseconds / 3)
            await client.rest(upTo: .milliseconds(isBusy ? 10 : 60), atMost: longest)
            guard misbehaves, isBusy else { continue }
            switch client.generator.below(60) {
            case 0: return .close
            case 1: return .crash
            case 2:
                narrate("stalls")
                await client.pause(upTo: .milliseconds(group.plan.rules.lockDuration * 2))
            default: break
            }
        }
        return .close
    }

    /// Chooses how to acknowledge a record; `nil` to keep it for now.
    func decide(_ offset: Int64) -> ShareHistory.Acknowledgement.Kind? {
        guard misbehaves else { return .accept }
        decisions += 1
        // Some records fail on every worker.
        if offset % 17 == 5 { return .release }
        switch client.generator.below(20) {
        case 0..<2: return .release
        case 2..<4: return .reject
        case 4: return .renew
        case 5: return nil
        default: return .accept
        }
    }

    /// Works on the session with each leader; returns whether it holds any records.
    private func visitLeaders() async -> Bool {
        var wanted = sessions.mapValues { _ in [TopicPartition: KafkaUUID]() }
        for (partition, id) in assigned.sorted(by: { $0.key < $1.key }) {
            guard let leader = await client.leader(of: partition) else { continue }
            wanted[leader, default: [:]][partition] = id
        }
        for (node, partitions) in wanted.sorted(by: { $0.key < $1.key }) where !isPoisoned {
            if sessions[node] == nil { sessions[node] = await connect(to: node) }
            let isBusy = sessions.values.contains(where: \.holdsRecords)
            guard let session = sessions[node] else {
                for partition in partitions.keys { client.forgetLeader(of: partition) }
                continue
            }
            await session.step(wanted: partitions, waitMilliseconds: isBusy ? 0 : 50)
            if !session.isOpen { sessions[node] = nil }
        }
        return sessions.values.contains(where: \.holdsRecords)
    }

    private func connect(to id: Int32) async -> SimulatedShareSession? {
        guard let node = world.reachableNodes.first(where: { $0.id == id }),
            let connection = await client.connect(to: node.address)
        else { return nil }
        return SimulatedShareSession(of: self, to: node, connection)
    }

    // MARK: Membership

    private func heartbeat(
        epoch: Int32
    ) async -> RetryingClient.Outcome<ShareGroupHeartbeatResponse> {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group.name, memberID, epoch)
        // A heartbeat with all its fields gets the whole assignment in its response.
        request.subscribedTopicNames = epoch == 0 || chance(oneIn: 3) ? group.plan.topics : nil
        let destination = RetryingClient.Destination.groupCoordinator(group.name)
        return await coordinator.send(request, version: 1, to: destination, attempts: 1) {
            $0.errorCode
        }
    }

    /// A worker goes on fetching without a coordinator, as Kafka's clients do.
    private func keepMembership() async {
        switch await heartbeat(epoch: epoch) {
        case .done(let response):
            epoch = response.memberEpoch
            if let assignment = response.assignment { adopt(assignment) }
        case .refused(let error, _):
            if ![.unknownMemberId, .fencedMemberEpoch, .groupIdNotFound].contains(error) {
                world.report(.wrongResponse, "\(client.name) gets \(error) for its heartbeat")
            }
            narrate("joins again after \(error)")
            (epoch, assigned) = (0, [:])
        // The response that was lost may have had an assignment.
        case .unknown: epoch = 0
        }
        nextHeartbeat = now + .milliseconds(assigned.isEmpty || epoch == 0 ? 50 : 400)
    }

    private func adopt(_ assignment: ShareGroupHeartbeatResponse.Assignment) {
        assigned = [:]
        for entry in assignment.topicPartitions {
            let names = world.nodes.compactMap { $0.image.topic(entry.topicId)?.name }
            // No node is up; joining again repeats the assignment.
            guard let topic = names.first else { return epoch = 0 }
            for index in entry.partitions {
                assigned[TopicPartition(topic: topic, partition: index)] = entry.topicId
            }
        }
        narrate("is assigned \(assigned.keys.sorted())")
    }
}
