import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Undo

/// An operator's mistake through Kafka's API.
protocol SwarmAct {
    var subject: ActSummary.Subject { get }
    var planned: PlannedAct { get }

    /// Sends its requests once; returns whether all of them succeeded.
    func perform() async -> Bool
    /// Whether its plan says that the record is deleted or skipped.
    func covers(_ entry: SwarmLedger.Entry) -> Bool
    /// Lets the applications go on, whether the act was undone or is final.
    func conclude(isUndone: Bool) async throws(Abandoned)
}

struct TopicDeletion: SwarmAct {
    let site: SwarmSite
    let topic: UndoRequests.Topic
    let applications: SwarmApplications

    var subject: ActSummary.Subject { .topic(topic.name) }
    var planned: PlannedAct { .deleteTopics([topic.name]) }

    func perform() async -> Bool {
        site.world.deletes(topic.name)
        if await site.requests.delete(topic, byID: true) { return true }
        return await site.requests.topics()?.contains { $0.id == topic.id } == false
    }

    func covers(_ entry: SwarmLedger.Entry) -> Bool { entry.topicID == topic.id }

    func conclude(isUndone: Bool) async throws(Abandoned) {
        let current = try await site.create(topic.name)
        guard current.id != topic.id else {
            // The plan of `--replace` has named the deletion of the topic that took the name.
            return site.swarm.ledger.excuse { $0.partition.topic == topic.name && !covers($0) }
        }
        // As on Kafka, running consumers carry their positions into a new topic of the same name.
        for reader in applications.readers {
            try await reader.stop()
            try await site.seekToStart(reader.name, in: topic.name)
        }
    }
}

struct RecordDeletion: SwarmAct {
    let site: SwarmSite
    let starts: [TopicPartition: Int64]

    var subject: ActSummary.Subject { .topic(SwarmPlan.orders) }
    var planned: PlannedAct { .deleteRecords(topic: SwarmPlan.orders) }

    func perform() async -> Bool {
        guard let topic = await site.topic(SwarmPlan.orders) else { return false }
        for (partition, start) in starts.sorted(by: { $0.key < $1.key }) {
            let index = Int(partition.partition)
            if await !site.requests.deleteRecords(of: index, of: topic, before: start) {
                return false
            }
        }
        return true
    }

    func covers(_ entry: SwarmLedger.Entry) -> Bool {
        (0..<starts[entry.partition, default: 0]).contains(entry.offset)
    }

    func conclude(isUndone: Bool) {}
}

/// Shortens the retention, or turns compaction on.
struct ConfigurationChange: SwarmAct {
    let site: SwarmSite
    let config: SwarmPlan.Config

    var subject: ActSummary.Subject { .topic(SwarmPlan.orders) }
    var planned: PlannedAct {
        .configure(topic: SwarmPlan.orders, [.init(config.name, .set(config.value))])
    }
    private var compacts: Bool { config.name == "cleanup.policy" }

    func perform() async -> Bool { await set(config.value) }

    func covers(_ entry: SwarmLedger.Entry) -> Bool {
        entry.partition.topic == SwarmPlan.orders && (entry.isSuperseded || !compacts)
    }

    func conclude(isUndone: Bool) async throws(Abandoned) {
        guard !isUndone else { return }
        try await site.eventually { await set(nil) ? nil : "\(config.name) is not reset" }
        // A deletion that a leader has already decided on may still be applied.
        await site.client.loop.sleep(nanoseconds: .milliseconds(500))
    }

    private func set(_ value: String?) async -> Bool {
        await site.configure(.topic, SwarmPlan.orders, [(config.name, value)])
    }
}

/// Ends tiering, which deletes the records that local retention does not keep.
struct TieringEnd: SwarmAct {
    private static let ending = TieringPlan.ending

    let site: SwarmSite
    let limitsLocalRetention: Bool

    var subject: ActSummary.Subject { .topic(SwarmPlan.orders) }
    var planned: PlannedAct {
        .configure(topic: SwarmPlan.orders, Self.ending.map { .init($0.name, .set($0.value)) })
    }

    func perform() async -> Bool {
        await site.configure(.topic, SwarmPlan.orders, Self.ending.map { ($0, $1) })
    }

    func covers(_ entry: SwarmLedger.Entry) -> Bool {
        limitsLocalRetention && entry.partition.topic == SwarmPlan.orders
    }

    /// Turns tiering on again, unless the undo has done so.
    func conclude(isUndone: Bool) async throws(Abandoned) {
        guard !isUndone else { return }
        let changes: [ConfigChange] = [(Self.ending[0].name, "true"), (Self.ending[1].name, nil)]
        try await site.eventually {
            await site.configure(.topic, SwarmPlan.orders, changes) ? nil : "tiering stays off"
        }
        // A deletion that a leader has already decided on may still be applied.
        await site.client.loop.sleep(nanoseconds: .milliseconds(500))
    }
}

/// Moves or deletes the offsets of a stopped group, or deletes the group.
struct GroupChange: SwarmAct {
    let site: SwarmSite
    let kind: SwarmFeature
    let group: String
    let ends: [TopicPartition: Int64]

    var subject: ActSummary.Subject { .group(group) }
    var planned: PlannedAct { .changeGroups([group]) }

    func perform() async -> Bool {
        guard kind != .resetOffsets else { return await site.seek(group, to: ends) }
        let requests = site.requests
        let code: Int16?
        if kind == .deleteGroup {
            var request = DeleteGroupsRequest()
            request.groupsNames = [group]
            code = await requests.askCoordinator(of: group, request, 1)?.results.first?.errorCode
        } else if group == SwarmPlan.shareGroup {
            var request = DeleteShareGroupOffsetsRequest()
            (request.groupId, request.topics) = (group, [.init()])
            request.topics[0].topicName = SwarmPlan.orders
            code = await requests.askCoordinator(of: group, request, 0)?.errorCode
        } else {
            let request = OffsetDeleteRequest(group: group, ends.keys.sorted())
            code = await requests.askCoordinator(of: group, request, 0)?.errorCode
        }
        return code == 0 || code == ErrorCode.groupIdNotFound.rawValue
    }

    func covers(_ entry: SwarmLedger.Entry) -> Bool {
        kind == .deleteGroup || entry.partition.topic == SwarmPlan.orders
    }

    /// A queue holds its jobs only where it has started.
    func conclude(isUndone: Bool) async throws(Abandoned) {
        guard !isUndone, kind != .resetOffsets else { return }
        for topic in site.plan.topics { try await site.seekToStart(group, in: topic) }
    }
}
