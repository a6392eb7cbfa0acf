import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Partitions
import Platform
import Synchronization

/// Fetch: reads up to the high watermark, and waits for more when there is too little.
///
/// Incremental sessions are KIP-227, leader epochs KIP-320, topic ids KIP-516.
///
/// The high watermark that version 18 adds to a request is for followers, which here do not fetch.
package struct FetchHandler: CallbackHandler {
    package static let versions: ClosedRange<Int16> = 4...18

    let cache: MetadataCache
    let sessions: [FetchSessions]
    let fetchMaxBytes: Int

    package init(cache: MetadataCache, sessions: [FetchSessions], fetchMaxBytes: Int) {
        self.cache = cache
        self.sessions = sessions
        self.fetchMaxBytes = fetchMaxBytes
    }

    package func begin(
        _ request: FetchRequest,
        _ context: RequestContext,
        _ answer: Answer<FetchRequest>
    ) {
        var request = request
        // Kafka's throttled response: no partitions and no session.
        if let usage = answer.pending.usage,
            !usage.limit(maxBytes: &request.maxBytes, isIncremental: request.isIncremental)
        {
            return answer.give(FetchResponse())
        }
        let (client, budget) = (context.client, context.budget)
        let fetch = FetchInbox.Fetch(request: request, context: context, answer: answer)
        guard client.state(FetchInbox.self).put(fetch) else { return }
        Task.immediate(executorPreference: client.loop) {
            await serve(client, budget: budget, on: sessions[client.loop.index])
        }
    }

    /// Serves the fetches of a connection until it ends.
    ///
    /// Isolated to the sessions of its loop, so that calls to them and to that loop's shard do not hop.
    private func serve(
        _ client: ClientConnection,
        budget: MemoryBudget,
        on sessions: isolated FetchSessions
    ) async {
        let inbox = client.state(FetchInbox.self)
        let signal = inbox.signal
        _ = client.onEnd { signal.fire() }
        var reader = FetchReader(
            cache: cache,
            fetchMaxBytes: fetchMaxBytes,
            client: client,
            budget: budget,
            signal: signal
        )
        var planned: [FetchPlan.Partition] = []
        while let fetch = await inbox.next(from: client) {
            let response = await respond(
                to: fetch.request,
                fetch.context,
                sessions,
                ownSession: inbox.session.load(ordering: .relaxed),
                reader: &reader,
                planned: &planned
            )
            fetch.answer.pending.recordBytes = response.recordBytes
            fetch.answer.give(response)
            // Only now does the connection count the records.
            reader.end()
            planned.emptyForNextFetch()
        }
    }

    private func respond(
        to request: FetchRequest,
        _ context: RequestContext,
        _ sessions: isolated FetchSessions,
        ownSession: Int32,
        reader: inout FetchReader,
        planned: inout [FetchPlan.Partition]
    ) async -> FetchResponse {
        let version = context.apiVersion
        guard (0...1).contains(request.isolationLevel) else {
            return FetchResponse(refusing: request, version: version)
        }
        // A connection has one fetch in progress at a time, and so has its session: otherwise small
        // requests over many connections could each stand for all partitions of one large session.
        var request = request
        if request.sessionId != ownSession {
            if request.isIncremental { return FetchResponse(error: .fetchSessionIdNotFound) }
            // Nor may it close the session of another connection.
            request.sessionId = 0
        }
        let plan: FetchPlan
        switch sessions.open(request, usesTopicIDs: version >= 13, buffer: &planned) {
        case .rejected(let code): return FetchResponse(error: code)
        case .plan(let made): plan = made
        }
        if plan.sessionID != 0 && !plan.isIncremental {
            sessions.keep(plan.sessionID, for: context.client)
        }
        // From here on consumers know that they may read from followers (KIP-392).
        let mayFollow = version >= 11 && request.isFromConsumer
        let authorization = FetchAuthorization(
            plan,
            isFromConsumer: request.isFromConsumer,
            context.access
        )
        reader.begin(request, plan: authorization.allowed, mayFollow: mayFollow)
        await reader.read()
        reader.countTraffic()
        reader.rememberReferrals()
        reader.nameLeaders(version >= 16)
        var results = authorization.results(with: reader.results)
        if mayFollow, !request.rackId.isEmpty { referToLeaders(&results) }
        var response = sessions.close(plan, results)
        if version < 6 { response.translateErrors() }
        response.nodeEndpoints = LeaderHints.endpoints(
            at: ClientAddresses(for: context.client, in: cache),
            among: reader.results
        ) {
            $0.outcome.leader
        }
        return response
    }

    /// Names the leader as the preferred replica where this follower cannot serve an offset.
    ///
    /// KafkaJS stays with a preferred replica for five minutes despite NOT_LEADER_OR_FOLLOWER, and
    /// rejoins its group after each. Only a replica that admits the consumer gives a high watermark.
    private func referToLeaders(_ results: inout [FetchResult]) {
        for index in results.indices where results[index].outcome.error == .notLeaderOrFollower {
            guard results[index].outcome.highWatermark >= 0,
                let partition = cache.image.partition(ofGroup: results[index].groupID),
                let leader = cache.otherLeader(of: partition)
            else { continue }
            results[index].outcome.error = .none
            results[index].outcome.preferredReplica = leader
        }
    }
}

extension FetchResponse {
    fileprivate init(error: ErrorCode) {
        self.init()
        errorCode = error.rawValue
    }

    /// Kafka's response to a request that it cannot interpret; before version 13 clients look for the
    /// error in the partitions.
    fileprivate init(refusing request: FetchRequest, version: Int16) {
        self.init(error: .unknownServerError)
        sessionId = request.sessionId
        guard version < 13 else { return }
        responses = request.topics.map { asked in
            var topic = FetchableTopicResponse()
            topic.topic = asked.topic
            topic.partitions = asked.partitions.map { partition in
                var data = PartitionData()
                data.partitionIndex = partition.partition
                data.errorCode = ErrorCode.unknownServerError.rawValue
                data.highWatermark = -1
                data.records = ByteRope()
                return data
            }
            return topic
        }
    }

    fileprivate var recordBytes: Int {
        responses.reduce(0) { $1.partitions.reduce($0) { $0 + ($1.records?.count ?? 0) } }
    }

    /// Before version 6 clients do not know the error of a disk.
    fileprivate mutating func translateErrors() {
        for topic in responses.indices {
            for place in responses[topic].partitions.indices {
                responses[topic].partitions[place].errorCode.hideStorageError()
            }
        }
    }
}

extension FetchRequest {
    fileprivate var isFromConsumer: Bool { replicaId < 0 && replicaState.replicaId < 0 }
}
