import Bytes
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Partitions
import Platform
import Security
import ServerDefaults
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
    let checksSkippedReads: Bool

    package init(cache: MetadataCache, sessions: [FetchSessions], settings: BrokerSettings) {
        self.cache = cache
        self.sessions = sessions
        fetchMaxBytes = settings.options.fetchMaxBytes
        checksSkippedReads = settings.checksSkippedReads
    }

    package func begin(
        _ request: FetchRequest,
        _ context: RequestContext,
        _ response: HandlerResponse<FetchRequest>
    ) {
        var request = request
        response.pending.clientRack = request.rackId
        // Respond as Kafka does to a throttled fetch: with no partitions and no session.
        if let usage = response.pending.usage,
            !usage.limit(maxBytes: &request.maxBytes, isIncremental: request.isIncremental)
        {
            return response.send(FetchResponse())
        }
        let (client, budget) = (context.client, context.budget)
        let fetch = FetchInbox.Fetch(request: request, context: context, response: response)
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
        while let fetch = await inbox.next(from: client) {
            let (request, context) = (fetch.request, fetch.context)
            guard (0...1).contains(request.isolationLevel) else {
                fetch.response.send(FetchResponse(refusing: request, version: context.apiVersion))
                continue
            }
            let own = inbox.session.load(ordering: .relaxed)
            switch open(request, context, sessions, ownSession: own, spare: reader.spare) {
            case .rejected(let code): fetch.response.send(FetchResponse(error: code))
            case .plan(let plan):
                begin(request, context, in: plan.session)
                reader.begin(request, in: plan.session)
                await reader.read()
                if reader.mayEndInGap,
                    GapMarker.isSent(toClient: context.clientID, version: context.apiVersion)
                {
                    await reader.markGaps()
                }
                reader.countRecords(in: fetch.response.pending)
                let response = respond(to: request, context, plan, &reader)
                fetch.response.send(response)
                // Release the records only now, when the connection has charged them.
                reader.end()
                sessions.steps.increment(by: plan.session.endFetch())
            }
        }
    }

    private func open(
        _ request: FetchRequest,
        _ context: RequestContext,
        _ sessions: isolated FetchSessions,
        ownSession: Int32,
        spare: FetchSession
    ) -> FetchSessions.Opening {
        // A connection has one fetch in progress at a time, and so must its session. Otherwise
        // small requests on many connections could each trigger reads of all partitions of one
        // large session. A connection's last id may have passed to another's session since.
        var request = request
        if request.sessionId != ownSession || sessions.isFetching(ownSession) {
            if request.isIncremental { return .rejected(.fetchSessionIdNotFound) }
            // A request must not close the session of another connection either.
            request.sessionId = 0
        }
        let opening = sessions.open(request, usesTopicIDs: context.apiVersion >= 13, spare: spare)
        if case .plan(let plan) = opening, plan.sessionID != 0, !plan.isIncremental {
            sessions.keep(plan.sessionID, for: context.client)
        }
        return opening
    }

    private func begin(_ request: FetchRequest, _ context: RequestContext, in session: FetchSession)
    {
        var terms = FetchSession.Terms(
            isReadCommitted: request.isolationLevel == 1,
            mayFollow: context.apiVersion >= 11 && request.isFromConsumer,
            isEncrypted: context.client.listener.securityProtocol.usesTLS
        )
        if terms.mayFollow, !request.rackId.isEmpty {
            terms.nearNodes = nodes(in: request.rackId, for: context.client)
        }
        var authorization = FetchAuthorization(
            context.access,
            isFromConsumer: request.isFromConsumer,
            byID: session.usesTopicIDs,
            in: cache.published
        )
        session.begin(terms, &authorization)
        if checksSkippedReads { FetchSessionCheck.start(session, &authorization, on: cache.shards) }
    }

    /// The reachable, unfenced brokers in the rack; none if this node is in it.
    private func nodes(in rack: String, for client: ClientConnection) -> [NodeID] {
        let addresses = ClientAddresses(for: client, in: cache)
        let ids = addresses.image.brokers.filter { !$0.isFenced && $0.rack == rack }.map(\.id)
        return ids.contains(cache.nodeID) ? [] : ids.filter { !addresses.unreachable.contains($0) }
    }

    private func respond(
        to request: FetchRequest,
        _ context: RequestContext,
        _ plan: FetchPlan,
        _ reader: inout FetchReader
    ) -> FetchResponse {
        reader.rememberReferrals()
        reader.nameLeaders(context.apiVersion >= 16)
        if plan.session.terms.mayFollow, !request.rackId.isEmpty {
            referToLeaders(&reader.results.found)
        }
        var response = reader.results.takeResponse(to: plan)
        if context.apiVersion < 6 { response.translateErrors() }
        response.nodeEndpoints = LeaderHints.endpoints(
            at: ClientAddresses(for: context.client, in: cache),
            among: reader.results.order
        ) {
            reader.results.found[$0].outcome.leader
        }
        return response
    }

    /// Names the leader as the preferred replica if this follower cannot serve an offset.
    ///
    /// KafkaJS stays with a preferred replica for five minutes despite NOT_LEADER_OR_FOLLOWER, and
    /// rejoins its group after each error. An outcome has a high watermark only if the replica
    /// admitted the consumer.
    private func referToLeaders(_ results: inout [FetchResult]) {
        for index in results.indices where results[index].outcome.error == .notLeaderOrFollower {
            guard results[index].outcome.highWatermark >= 0,
                let partition = results[index].groupID.flatMap(cache.image.partition(ofGroup:)),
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

    /// Replaces storage errors, which clients do not know before version 6.
    fileprivate mutating func translateErrors() {
        for topic in responses.indices {
            for index in responses[topic].partitions.indices {
                responses[topic].partitions[index].errorCode.hideStorageError()
            }
        }
    }
}

extension FetchRequest {
    fileprivate var isFromConsumer: Bool { replicaId < 0 && replicaState.replicaId < 0 }
}
