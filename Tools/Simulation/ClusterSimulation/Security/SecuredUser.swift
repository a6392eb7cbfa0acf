import Bytes
import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import Security

/// A client of the SASL listener, which checks each login and response against the ledger.
///
/// Its records are in the history, so that a replica must not hold one that was refused.
final class SecuredUser: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// This topic does not exist, but its ACLs still decide between two errors.
    static let absentTopic = "absent"
    /// Only a request that was authorized gets one of these.
    private static let authorizedErrors: [ErrorCode] = [
        .none, .notLeaderOrFollower, .unknownTopicOrPartition, .offsetOutOfRange,
    ]

    private let account: Account
    private let client: SaslClient
    private let monitor: SecurityMonitor
    private let topicPartition: TopicPartition
    private var keys: ChangelogKeys?
    /// By node, the groups of the last login there.
    private var groups: [Int32: [String]] = [:]
    private var lastID = -1
    private(set) var hasEnded = false

    private var base: SimulatedClient { client.base }
    private var world: ClusterWorld { base.world }
    private var absentPartition: TopicPartition { .init(topic: Self.absentTopic, partition: 0) }

    init(
        _ account: Account,
        of topicPartition: TopicPartition,
        _ plan: SecurityPlan,
        _ monitor: SecurityMonitor,
        in world: ClusterWorld
    ) {
        self.account = account
        self.topicPartition = topicPartition
        self.monitor = monitor
        client = SaslClient(account.name, account.mechanism, plan, in: world)
        let name = client.base.name
        keys = world.compaction(of: topicPartition.topic).map {
            ChangelogKeys(producer: name, sharedKeys: $0.sharedKeys, knowsOffsets: false)
        }
        world.record(.producer(process: name, acks: .all, isIdempotent: false, isOrdered: false))
    }

    func run() async {
        var node = await chooseNode()
        // One user in three lets its sessions expire.
        let renews = base.generator.chance(2, in: 3)
        while !world.areProducersEnding {
            await base.rest(upTo: .milliseconds(120))
            if base.generator.chance(1, in: 12) { node = await chooseNode() }
            if !client.isConnected(to: node) || (renews && client.needsLogin(at: node)) {
                guard await logIn(at: node, mayUseOldPassword: true) else {
                    await base.rest(upTo: .milliseconds(300))
                    node = await chooseNode()
                    continue
                }
            }
            switch base.generator.below(8) {
            case 0..<4: _ = await produce(at: node)
            case 4..<6: _ = await fetch(at: node)
            case 6: await listTopics(at: node)
            default: await grantItselfEverything(at: node)
            }
        }
        hasEnded = true
    }

    /// Returns once every node has served this user, and one of the user's records is acknowledged.
    func awaitService(by nodes: [SimulatedNode]) async {
        for node in nodes {
            while !(await isLoggedIn(at: node) ? await fetch(at: node) : false) {
                await base.pause(upTo: .milliseconds(200))
            }
        }
        while !world.hasLostMajority(topicPartition) {
            let node = await chooseNode()
            if await isLoggedIn(at: node), await produce(at: node) { return }
            await base.pause(upTo: .milliseconds(200))
        }
    }

    private func chooseNode() async -> SimulatedNode {
        base.forgetLeader(of: topicPartition)
        let leader = base.generator.chance(2, in: 3) ? await base.leader(of: topicPartition) : nil
        let id = leader ?? base.anyNode
        return world.nodes.first { $0.id == id } ?? world.nodes[0]
    }

    // MARK: Logins

    private func isLoggedIn(at node: SimulatedNode) async -> Bool {
        client.needsLogin(at: node) ? await logIn(at: node, mayUseOldPassword: false) : true
    }

    private func logIn(at node: SimulatedNode, mayUseOldPassword: Bool) async -> Bool {
        if account.usesTokens { return await logInWithToken(at: node) }
        let known = monitor.ledger.recentCredentials(of: account.name, count: 2)
        let usesOld = mayUseOldPassword && base.generator.chance(1, in: 4)
        guard let credential = usesOld ? known.last : known.first else { return false }
        let floor = monitor.floor(of: node)
        let password = Account.password(salt: credential.salt)
        let outcome = await client.logIn(at: node, password: password)
        let matches = monitor.ledger.values(of: account.key, from: floor)
            .map { $0 == .credential(user: account.name, credential) }
        if outcome == .accepted, !matches.contains(true) {
            world.report(
                .unauthorized,
                "node \(node.id) accepts an old password of \(account.name)"
            )
        }
        if outcome == .refused, !matches.contains(false) {
            world.report(.wrongResponse, "node \(node.id) refuses the password of \(account.name)")
        }
        return outcome == .accepted
    }

    /// A login that fails closes the connection, so the groups of a session are never in doubt.
    private func logInWithToken(at node: SimulatedNode) async -> Bool {
        let drawn = SimulatedProvider.groups.filter { _ in base.generator.chance(1, in: 2) }
        groups[node.id] = drawn
        let token = SimulatedProvider.token(of: account.name, in: drawn)
        return await client.logIn(at: node, bearerToken: token) == .accepted
    }

    // MARK: Requests

    /// Whether the record was acknowledged; half of the requests also name the absent topic.
    private func produce(at node: SimulatedNode) async -> Bool {
        lastID += 1
        let (name, id) = (base.name, lastID)
        let (key, value) = (keys?.next(&base.generator).key ?? "\(name):\(id)", "\(name):\(id);")
        world.record(
            .sends(
                process: name,
                id: id,
                topic: topicPartition.topic,
                partition: topicPartition.partition,
                key: key,
                value: value
            )
        )
        let partitions =
            base.generator.chance(1, in: 2) ? [topicPartition] : [topicPartition, absentPartition]
        let request = request(key: key, value: value, to: partitions)
        let floor = monitor.floor(of: node)
        let response = await client.ask(node, request, version: 9, within: SimulatedClient.timeout)
        var (phase, offset) = (HistoryEvent.Phase.unknown, Int64(-1))
        for topic in response?.responses ?? [] {
            guard let result = topic.partitionResponses.first else { continue }
            check(.write, on: topic.name, result.errorCode, of: node, from: floor)
            guard topic.name == topicPartition.topic else { continue }
            if result.errorCode == 0 { (phase, offset) = (.ok, result.baseOffset) }
            if result.errorCode == ErrorCode.topicAuthorizationFailed.rawValue { phase = .fail }
        }
        world.record(
            .sent(phase, process: name, id: id, partition: topicPartition.partition, offset: offset)
        )
        return phase == .ok
    }

    private func request(
        key: String,
        value: String,
        to partitions: [TopicPartition]
    ) -> ProduceRequest {
        var request = ProduceRequest()
        (request.acks, request.timeoutMs) = (-1, 1_000)
        request.topicData = partitions.map { topicPartition in
            var builder = RecordBatchBuilder(baseTimestamp: base.loop.clock.wallMilliseconds)
            builder.append(key: ByteSlice(key), value: ByteSlice(value))
            var partition = ProduceRequest.PartitionProduceData()
            (partition.index, partition.records) = (
                topicPartition.partition, ByteRope(builder.finish().bytes)
            )
            var topic = ProduceRequest.TopicProduceData()
            (topic.name, topic.partitionData) = (topicPartition.topic, [partition])
            return topic
        }
        return request
    }

    /// Whether there was a response.
    private func fetch(at node: SimulatedNode) async -> Bool {
        let request = PartitionReader.request(topicPartition, 0, waitMilliseconds: 0, maxBytes: 1)
        let floor = monitor.floor(of: node)
        let response = await client.ask(node, request, version: 11)
        // A throttled fetch has no partitions.
        guard let result = response?.responses.first?.partitions.first else { return false }
        let hasRecords = result.records?.isEmpty == false
        check(
            .read,
            on: topicPartition.topic,
            hasRecords ? 0 : result.errorCode,
            of: node,
            from: floor
        )
        return true
    }

    private func listTopics(at node: SimulatedNode) async {
        var request = MetadataRequest()
        request.topics = nil
        let floor = monitor.floor(of: node)
        guard let response = await client.ask(node, request, version: 9) else { return }
        for name in response.topics.compactMap(\.name) {
            check(.describe, on: name, 0, of: node, from: floor)
        }
        if let broker = response.brokers.first(where: { $0.port != SecurityPlan.saslPort }) {
            world.report(
                .wrongResponse,
                "node \(node.id) sends a SASL client to port \(broker.port)"
            )
        }
    }

    private func grantItselfEverything(at node: SimulatedNode) async {
        let user = Principal(user: account.name)
        let acl = AclBinding(.allow, user, .all, on: .topic, AclBinding.wildcard)
        let response = await client.ask(node, CreateAclsRequest([acl]), version: 3)
        guard let code = response?.results.first?.errorCode,
            code != ErrorCode.clusterAuthorizationFailed.rawValue
        else { return }
        world.report(
            .unauthorized,
            "node \(node.id) responds to CreateAcls of \(user) with \(code)"
        )
    }

    /// `floor` is the node's, from before the request was sent.
    private func check(
        _ operation: AclOperation,
        on topic: String,
        _ code: Int16,
        of node: SimulatedNode,
        from floor: Int
    ) {
        let error = ErrorCode(rawValue: code) ?? .unknownServerError
        let groups = groups[node.id] ?? []
        let legal = monitor.ledger.outcomes(
            of: operation,
            by: account.name,
            in: groups,
            onTopic: topic,
            from: floor
        )
        let who = groups.isEmpty ? account.name : "\(account.name) of \(groups)"
        var action: String { "\(who) to \(operation) \(topic) after \(floor) changes" }
        if error == .topicAuthorizationFailed {
            world.counts.refusals += 1
            if !legal.mayRefuse {
                world.report(.wrongResponse, "node \(node.id) refuses \(action)")
            }
        } else if Self.authorizedErrors.contains(error), !legal.mayAllow {
            world.report(.unauthorized, "node \(node.id) allows \(action), with \(error)")
        }
    }
}
