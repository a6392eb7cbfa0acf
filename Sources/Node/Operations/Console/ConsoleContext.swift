import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import RaftRuntime
import Security

/// The cluster as one caller of the console may use it.
///
/// Changes also need the node's ``ConsoleWriters``.
///
/// | caller | figures that the metrics have too | other Kafka requests | records and changes |
/// |---|---|---|---|
/// | a user | by the ACLs | by the ACLs | by the ACLs |
/// | anonymous | by the ACLs | by the ACLs | by the ACLs, unless a listener demands a login |
/// | the token's holder | all | none | none |
struct ConsoleContext: Sendable {
    static let callTimeout = Nanoseconds.seconds(2)
    /// Shorter than the admin port's deadline, so that a change's own error reaches the caller.
    static let changeTimeoutMilliseconds: Int32 = 4_000
    private static let changeCallTimeout = Nanoseconds.milliseconds(
        Int64(changeTimeoutMilliseconds) + 200
    )

    let sources: ConsoleSources
    let options: NodeConsole.Options
    let caller: ConsoleCaller
    /// Runs decompression, and work that grows with the cluster, outside the event loops.
    let worker: Worker
    let image: MetadataImage
    private let control: AccessControl?

    init(
        _ sources: ConsoleSources,
        _ options: NodeConsole.Options,
        caller: ConsoleCaller,
        worker: Worker
    ) {
        self.options = options
        self.sources = sources
        self.caller = caller
        self.worker = worker
        image = sources.cluster.image
        control = sources.accessControl.ifActive
    }

    var cluster: ClusterState { sources.cluster }
    var statistics: ClusterStatistics { sources.statistics }

    // MARK: Rights

    /// The caller's access; a refusal is audited under `api`, the equivalent Kafka request.
    func access(_ api: APIKey) -> Access {
        Access(caller.kind == .token ? nil : control, client: caller.identity, api: api)
    }

    /// Throws unless the ACLs allow the operation.
    ///
    /// `name` goes into the error, for a resource that the caller has not named itself but may
    /// know.
    func require(
        _ operation: AclOperation,
        on resource: AclResource,
        named name: String? = nil,
        for api: APIKey
    ) throws(ConsoleError) {
        guard let denial = access(api).denial(of: operation, on: resource) else { return }
        throw ConsoleError(
            403,
            "\(caller.identity.principal.description.wireText) is \(denial.message)"
                + (name.map { " '\($0.wireText.prefix(300))'" } ?? "")
        )
    }

    var maySendRequests: Bool { caller.kind != .token }

    var mayTouchData: Bool {
        guard caller.kind == .anonymous else { return caller.kind == .user }
        return sources.clients.admitsAnonymousToData
            && !image.brokers.contains { $0.listeners.contains(where: \.securityProtocol.usesSASL) }
    }

    func requireDataAccess() throws(ConsoleError) {
        if !mayTouchData { throw needsUser }
    }

    /// Why the caller may change nothing here, whatever its ACLs.
    var readOnlyReason: String? {
        guard mayTouchData else { return needsUser.message }
        return switch (options.writers, caller.kind) {
        case (.all, _), (.users, .user): nil
        case (.unset, .user) where !caller.hasOnlyPassword: nil
        case (_, .user): "this console is read-only; set admin.console.writers=users on the node"
        default:
            "this console is read-only without a login; set admin.console.writers=all on the node"
        }
    }

    var mayResetConsumerGroups: Bool { mayTouchData && options.writers != .none }

    func requireWriteAccess() throws(ConsoleError) {
        if let reason = readOnlyReason { throw ConsoleError(403, reason) }
    }

    /// Whether the console should offer a change; a refusal here is not audited.
    func may(_ operation: AclOperation, on resource: AclResource) -> Bool {
        readOnlyReason == nil && access(.metadata).allows(operation, on: resource)
    }

    func mayDelete(topic: String) -> Bool {
        may(.delete, on: .cluster) || may(.delete, on: .topic(topic))
    }

    private var needsUser: ConsoleError {
        let reason =
            caller.kind == .token
            ? "the admin token does not allow this" : "a Kafka listener demands a login"
        return ConsoleError(403, "\(reason); log in as a user")
    }

    /// Looks up a topic after checking the ACLs, so that a refusal does not reveal whether it
    /// exists.
    func topic(
        _ name: String,
        for operation: AclOperation,
        _ api: APIKey
    ) throws(ConsoleError) -> MetadataImage.Topic {
        try require(operation, on: .topic(name), for: api)
        guard let topic = image.topic(name) else {
            throw ConsoleError(404, "there is no topic '\(name.prefix(256))'")
        }
        return topic
    }

    // MARK: Nodes

    /// The registered nodes that cannot be asked.
    var missingNodes: [NodeID] { image.brokers.map(\.id).filter { !canAsk($0) }.sorted() }

    /// ``missingNodes``, and the leaders of these topics whose figures are not among those `found`.
    func missingNodes(
        of topics: [MetadataImage.Topic],
        found: [TopicPartition: PartitionStatistics]
    ) -> [NodeID] {
        var missing = Set(missingNodes)
        for topic in topics {
            for partition in topic.partitions {
                let figures = found[TopicPartition(topic: topic.name, partition: partition.index)]
                guard figures?.leader == nil, let node = leader(of: partition.index, in: topic),
                    node != cluster.nodeID, figures?.replicas[node] == nil
                else { continue }
                missing.insert(node)
            }
        }
        return missing.sorted()
    }

    private func canAsk(_ node: NodeID) -> Bool {
        node == cluster.nodeID || image.featureLevel >= .level2 && cluster.isLive(node)
    }

    /// `nil` if the partition does not exist, or has no leader.
    func leader(of index: Int32, in topic: MetadataImage.Topic) -> NodeID? {
        topic.partitions[checked: index].flatMap { sources.metadata.leadership(of: $0, in: image) }?
            .leader
    }

    /// Runs `body` for all items concurrently, and returns the results in the items' order.
    func concurrently<Item: Sendable, Value: Sendable>(
        _ items: [Item],
        _ body: @escaping @Sendable (Item) async throws -> Value
    ) async -> [(item: Item, result: Result<Value, ConsoleError>)] {
        let tasks = items.map { item in
            Task(executorPreference: cluster.loop) { try await body(item) }
        }
        var results: [(item: Item, result: Result<Value, ConsoleError>)] = []
        for (item, task) in zip(items, tasks) {
            let result = await task.result.mapError {
                $0 as? ConsoleError ?? ConsoleError(500, "\($0)")
            }
            results.append((item, result))
        }
        return results
    }

    /// The activity of each node that responds.
    func activities() async -> [NodeID: NodeActivity] {
        let results = await concurrently(cluster.nodeIDs) { node in
            node == cluster.nodeID
                ? await sources.service.activity.current()
                : try await send(ConsoleService.activityCall, (), to: node)
        }
        return results.reduce(into: [:]) { $0[$1.item] = try? $1.result.get() }
    }

    private func requireReachable(_ node: NodeID) throws(ConsoleError) {
        guard image.featureLevel >= .level2 else {
            throw ConsoleError(503, "node \(node) has this; use its console, or finish the upgrade")
        }
        guard canAsk(node) else { throw .nodeIsDown(node) }
    }

    func send<Request, Response>(
        _ call: NodeCall<Request, Response>,
        _ request: Request,
        to node: NodeID,
        within timeout: Nanoseconds = callTimeout
    ) async throws(ConsoleError) -> Response {
        try requireReachable(node)
        guard let network = cluster.network else { throw .nodeIsDown(node) }
        do {
            return try await network.send(call, request, to: node, within: timeout)
        } catch {
            switch error {
            case .malformedResponse(let cause): throw ConsoleError(500, "\(cause)")
            case .failed(let error):
                throw ConsoleError(
                    error == .timedOut ? 504 : 503,
                    "node \(node) did not respond; retry"
                )
            }
        }
    }

    // MARK: Kafka's requests

    /// Throws if the request cannot be forwarded to the node at the cluster's feature level.
    func requireLevel(for api: APIKey, _ node: NodeID) throws(ConsoleError) {
        let level: FeatureLevel? =
            switch api {
            case _ where !caller.identity.groups.isEmpty: .level6
            case .deleteRecords: .level5
            case .offsetFetch: .level4
            default: ForwardedRequest.writes.contains(api) ? .level3 : nil
            }
        if node != cluster.nodeID, let level, image.featureLevel < level {
            throw ConsoleError(409, "node \(node) has this; use its console, or finish the upgrade")
        }
    }

    /// Sends a request as the caller, by default to this node.
    func send<Request: KafkaRequest>(
        _ request: Request,
        version: Int16,
        to node: NodeID? = nil
    ) async throws(ConsoleError) -> Request.Response {
        guard maySendRequests else { throw needsUser }
        let (api, node) = (Request.apiKey, node ?? cluster.nodeID)
        try requireLevel(for: api, node)
        if node != cluster.nodeID { try requireReachable(node) }
        // A leader deletes in one partition after the other; a page waits for 15 s.
        let timeout =
            api == .deleteRecords
            ? .seconds(12)
            : ForwardedRequest.writes.contains(api) ? Self.changeCallTimeout : Self.callTimeout
        let result = await Task(executorPreference: cluster.loop) {
            try await sources.clients.client(
                for: NodeCaller(caller.identity, at: .console),
                .init(of: api)
            )
            .call(request, version: version, at: node, timeout: timeout, decoder: worker)
        }.result
        return try result.mapError { ConsoleError($0 as? ClientError, of: api, at: node) }.get()
    }

    /// Produces with `acks=all`, and only once, so a failure never duplicates the batch.
    func produce(
        _ batch: ByteSlice,
        to partition: Int32,
        of topic: MetadataImage.Topic
    ) async throws(ConsoleError) -> (errorCode: Int16, reason: String?, baseOffset: Offset) {
        guard let leader = leader(of: partition, in: topic) else {
            throw ConsoleError(409, "nothing was written: partition \(partition) has no leader")
        }
        var data = ProduceRequest.PartitionProduceData()
        (data.index, data.records) = (partition, ByteRope(batch))
        var entry = ProduceRequest.TopicProduceData()
        (entry.topicId, entry.partitionData) = (topic.id, [data])
        var request = ProduceRequest()
        (request.acks, request.topicData) = (-1, [entry])
        request.timeoutMs = Self.changeTimeoutMilliseconds
        let result = try await send(request, version: 13, to: leader)
            .responses.flatMap(\.partitionResponses).only()
        let reason = result.recordErrors.first?.batchIndexErrorMessage ?? result.errorMessage
        return (result.errorCode, reason, Offset(result.baseOffset))
    }

    func commit(_ request: OffsetCommitRequest) async throws(ConsoleError) {
        let node = try GroupPages(client: self).coordinator(of: request.groupId)
        let response = try await send(request, version: 9, to: node)
        for partition in response.topics.flatMap(\.partitions) {
            try ConsoleError.check(partition.errorCode)
        }
    }

    /// Sends one request to each leader of some partitions, and gives every partition its result.
    func askLeaders<Value: Sendable>(
        of partitions: [Int32],
        in topic: MetadataImage.Topic,
        _ ask:
            @escaping @Sendable (_ leader: NodeID, [Int32]) async throws -> [(
                partition: Int32, code: Int16, value: Value
            )]
    ) async -> [Int32: Result<Value, ConsoleError>] {
        var results: [Int32: Result<Value, ConsoleError>] = [:]
        var byLeader: [NodeID: [Int32]] = [:]
        for index in partitions {
            results[index] = .failure(ConsoleError(503, "the partition has no leader; retry"))
            if let leader = leader(of: index, in: topic) {
                byLeader[leader, default: []].append(index)
            }
        }
        for (asked, result) in await concurrently(
            Array(byLeader),
            { try await ask($0.key, $0.value) }
        ) {
            switch result {
            case .failure(let error): for index in asked.value { results[index] = .failure(error) }
            case .success(let found):
                for (index, code, value) in found where results[index] != nil {
                    results[index] =
                        ConsoleError(code: code).map { .failure($0) } ?? .success(value)
                }
            }
        }
        return results
    }

    /// The offset bounds, or an error, for every partition.
    func bounds(
        of partitions: [Int32],
        in topic: MetadataImage.Topic,
        time: Int64?,
        isReadCommitted: Bool = false
    ) async -> [Int32: Result<OffsetBounds, ConsoleError>] {
        await OffsetBounds.find(partitions, time: time) {
            await offsets(at: $0, of: $1, in: topic, isReadCommitted: isReadCommitted)
        }
    }

    /// The offsets that open transactions hide from a `read_committed` consumer.
    ///
    /// The offsets are `nil` for a partition whose leader does not respond.
    func openTransactions(
        in partitions: [Int32],
        of topic: MetadataImage.Topic
    ) async -> [(partition: Int32, offsets: Range<Offset>?)] {
        // The ends are read first, so that a record that arrives in between does not count as
        // hidden.
        let ends = await offsets(at: .latest, of: partitions, in: topic, isReadCommitted: false)
        let stable = await offsets(at: .latest, of: partitions, in: topic, isReadCommitted: true)
        return partitions.sorted().compactMap { index in
            guard let end = try? ends[index]?.get(), let first = try? stable[index]?.get()
            else { return (index, nil) }
            guard first >= 0, first < end else { return nil }
            return (index, Offset(first)..<Offset(end))
        }
    }

    private func offsets(
        at position: OffsetLookup.Position,
        of partitions: [Int32],
        in topic: MetadataImage.Topic,
        isReadCommitted: Bool
    ) async -> [Int32: Result<Int64, ConsoleError>] {
        await askLeaders(of: partitions, in: topic) { leader, indexes in
            let request = ListOffsetsRequest(
                position,
                of: indexes.map { TopicPartition(topic: topic.name, partition: $0) },
                readCommitted: isReadCommitted,
                timeoutMs: Int32(Self.callTimeout.inMilliseconds.rawValue)
            )
            return try await send(request, version: 10, to: leader).topics.flatMap(\.partitions)
                .map { ($0.partitionIndex, $0.errorCode, $0.offset) }
        }
    }
}
