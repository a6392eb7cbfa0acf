import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import TestSupport
import Testing

typealias StreamsRequest = StreamsGroupHeartbeatRequest

/// Tasks as Streams names them, such as "0_3".
struct NamedTasks: Equatable {
    var active: Set<String> = []
    var standby: Set<String> = []

    fileprivate static func names(_ lists: [(String, [Int32])]) -> Set<String> {
        Set(lists.flatMap { subtopology, partitions in partitions.map { "\(subtopology)_\($0)" } })
    }

    fileprivate static func lists(_ names: Set<String>) -> [StreamsRequest.TaskIds] {
        names.sorted().map { name in
            let parts = name.split(separator: "_")
            var list = StreamsRequest.TaskIds()
            (list.subtopologyId, list.partitions) = (String(parts[0]), [Int32(parts[1]) ?? -1])
            return list
        }
    }
}

extension StreamsGroupHeartbeatRequest.Subtopology {
    /// `repartitioned` has each topic's fixed partition count, or 0; `joins` copartitions all inputs.
    init(
        _ id: String,
        reads sources: [String] = [],
        repartitioned: KeyValuePairs<String, Int32> = [:],
        writes sinks: [String] = [],
        changelogs: [String] = [],
        joins: Bool = false
    ) {
        func topic(_ name: String, _ partitions: Int32) -> StreamsRequest.TopicInfo {
            var topic = StreamsRequest.TopicInfo()
            (topic.name, topic.partitions) = (name, partitions)
            return topic
        }
        self.init()
        (subtopologyId, sourceTopics, repartitionSinkTopics) = (id, sources, sinks)
        repartitionSourceTopics = repartitioned.map { topic($0.key, $0.value) }
        stateChangelogTopics = changelogs.map { topic($0, 0) }
        guard joins else { return }
        var group = StreamsRequest.CopartitionGroup()
        group.sourceTopics = sources.indices.map { Int16($0) }
        group.repartitionSourceTopics = repartitionSourceTopics.indices.map { Int16($0) }
        copartitionGroups = [group]
    }
}

extension StreamsGroupHeartbeatRequest {
    static let copy = [Subtopology("0", reads: ["t"])]
    static let wordCount = [
        Subtopology("0", reads: ["t"], writes: ["words"]),
        Subtopology("1", repartitioned: ["words": 0], changelogs: ["counts"]),
    ]

    init(_ member: String, epoch: Int32, owning tasks: NamedTasks? = nil) {
        self.init()
        (groupId, memberId, memberEpoch) = ("g", member, epoch)
        guard let tasks else { return }
        activeTasks = NamedTasks.lists(tasks.active)
        (standbyTasks, warmupTasks) = (NamedTasks.lists(tasks.standby), [])
    }

    /// The member is a process of its own unless `process` is given.
    init(joining member: String, process: String? = nil, _ subtopologies: [Subtopology] = copy) {
        self.init(member, epoch: 0, owning: NamedTasks())
        (processId, rebalanceTimeoutMs) = (process ?? member, 300_000)
        topology = Topology()
        topology?.subtopologies = subtopologies
    }

    func instance(_ id: String?) -> Self { with { $0.instanceId = id } }

    func with(_ change: (inout Self) -> Void) -> Self {
        var request = self
        change(&request)
        return request
    }
}

struct StreamsResult {
    let response: StreamsGroupHeartbeatResponse
    /// With their partition counts.
    let missingTopics: [String: Int32]

    var code: ErrorCode? { ErrorCode(rawValue: response.errorCode) }
    var epoch: Int32 { response.memberEpoch }

    var statuses: [StreamsStatus.Code?]? {
        response.status?.map { StreamsStatus.Code(rawValue: $0.statusCode) }
    }

    var tasks: NamedTasks? {
        guard let active = response.activeTasks, let standby = response.standbyTasks else {
            return nil
        }
        return NamedTasks(
            active: NamedTasks.names(active.map { ($0.subtopologyId, $0.partitions) }),
            standby: NamedTasks.names(standby.map { ($0.subtopologyId, $0.partitions) })
        )
    }
}

extension StreamsGroupDescribeResponse.Assignment {
    var named: NamedTasks {
        NamedTasks(
            active: NamedTasks.names(activeTasks.map { ($0.subtopologyId, $0.partitions) }),
            standby: NamedTasks.names(standbyTasks.map { ($0.subtopologyId, $0.partitions) })
        )
    }
}

extension Coordinator {
    /// A coordinator whose streams groups are assigned at once; `settings` follow "group.streams.".
    static func forStreams(
        topics: KeyValuePairs<String, Int32> = ["t": 2],
        settings: [String: String] = [:],
        _ change: (inout GroupSettings) -> Void = { _ in }
    ) -> Coordinator {
        let atOnce = ["initial.rebalance.delay.ms": "0", "assignment.interval.ms": "0"]
        let coordinator = Coordinator {
            for (key, value) in atOnce.merging(settings, uniquingKeysWith: { $1 }) {
                $0.brokerConfigs["group.streams." + key] = value
            }
            change(&$0)
        }
        for (name, partitions) in topics { coordinator.grow(name, to: partitions) }
        return coordinator
    }

    func send(streams request: StreamsRequest, version: Int16 = 1) -> ReplyToken {
        let client = GroupClient(clientID: "c", host: "/host", version: version)
        return perform { $0.streamsHeartbeat(request, client, token: $1, now: now) }
    }

    func streamsResult(_ token: ReplyToken) throws -> StreamsResult {
        guard case .streamsHeartbeat(let response, let topics) = try reply(token, #_sourceLocation)
        else { throw WrongReply() }
        let counts = Dictionary(uniqueKeysWithValues: topics.map { ($0.name, $0.partitions) })
        return StreamsResult(response: response, missingTopics: counts)
    }

    @discardableResult
    func streams(_ request: StreamsRequest) throws -> StreamsResult {
        try streamsResult(send(streams: request))
    }

    /// A heartbeat in the member's current epoch.
    @discardableResult
    func report(_ member: String, _ tasks: NamedTasks? = nil) throws -> StreamsResult {
        try streams(StreamsRequest(member, epoch: try thread(member).memberEpoch, owning: tasks))
    }

    /// Lets all members confirm their tasks until the group is stable.
    func settleStreams() throws {
        for _ in 0..<4 {
            for member in try streamsGroup().members.map(\.memberId) {
                if let tasks = try report(member).tasks { try report(member, tasks) }
            }
        }
        try expectEqual(streamsGroup().groupState, "Stable")
    }

    func streamsGroup() throws -> StreamsGroupDescribeResponse.DescribedGroup {
        try #require(shard.describeStreamsGroup("g"))
    }

    func thread(_ member: String) throws -> StreamsGroupDescribeResponse.Member {
        try unwrap(try streamsGroup().members.first { $0.memberId == member })
    }

    func failOver() {
        loseLead()
        restart()
        lead()
    }
}
