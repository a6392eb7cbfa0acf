import Bytes
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs
import ShareDelivery

/// ShareFetch: commits the acknowledgements that it carries, then acquires records (KIP-932).
///
/// It responds as soon as it has any record, whatever its `minBytes`: locks run from the
/// acquisition.
struct ShareFetchHandler: CallbackHandler {
    static let versions: ClosedRange<Int16> = 1...2

    let requests: ShareRequests
    /// The most record bytes of a response, whatever its request allows.
    let maxBytes: Int

    func begin(
        _ request: ShareFetchRequest,
        _ context: RequestContext,
        _ reply: HandlerResponse<ShareFetchRequest>
    ) {
        // As in Kafka, such a request only acknowledges; a renewal is one.
        let wantsRecords = request.maxBytes != 0 && request.maxRecords != 0
        var request = request
        let isIncremental = request.shareSessionEpoch != ShareSessions.openingEpoch
        let isWithinQuota =
            reply.pending.usage?.limit(maxBytes: &request.maxBytes, isIncremental: isIncremental)
            ?? true
        let acquires = wantsRecords && isWithinQuota
        Task.immediate(executorPreference: context.client.loop) { [request] in
            var response = ShareFetchResponse()
            do throws(ShareError) {
                response = try await respond(to: request, context, acquires: acquires)
            } catch {
                (response.errorCode, response.errorMessage) = (error.code.rawValue, error.message)
                // Clients open the next session at once.
                if error.code == .shareSessionLimitReached {
                    await context.client.wait(
                        for: Signal(),
                        atMost: .milliseconds(Int64(max(0, request.maxWaitMs)))
                    )
                }
            }
            for topic in response.responses {
                for partition in topic.partitions { reply.pending.add(fetched: partition.records) }
            }
            reply.send(response)
        }
    }

    private func respond(
        to request: ShareFetchRequest,
        _ context: RequestContext,
        acquires: Bool
    ) async throws(ShareError) -> ShareFetchResponse {
        let arrival = context.client.loop.clock.monotonic
        let key = try requests.sessionKey(group: request.groupId, member: request.memberId, context)
        try Self.check(request)
        var named: [SharePartitionID] = []
        var acknowledgements = ShareAcknowledgements(allowsRenewal: request.isRenewAck)
        for topic in request.topics {
            for partition in topic.partitions {
                let id = SharePartitionID(
                    topicID: topic.topicId,
                    partition: partition.partitionIndex
                )
                named.append(id)
                guard !partition.acknowledgementBatches.isEmpty else { continue }
                acknowledgements.add(partition.acknowledgementBatches, for: id)
            }
        }
        let (sessions, epoch) = (requests.service.sessions, request.shareSessionEpoch)
        let session: ShareSessions.Session
        var outcomes = Outcomes()
        if epoch == ShareSessions.openingEpoch {
            guard acknowledgements.partitions.isEmpty else {
                throw ShareError(
                    .invalidRequest,
                    "a request that opens a session cannot acknowledge"
                )
            }
            session = try sessions.open(key, partitions: named, on: context.client)
            for id in session.partitions { outcomes[id] = Outcome() }
        } else {
            let forgotten = request.forgottenTopicsData.flatMap { topic in
                topic.partitions.map { SharePartitionID(topicID: topic.topicId, partition: $0) }
            }
            session = try sessions.resume(
                key,
                epoch: epoch,
                adding: named,
                forgetting: Set(forgotten)
            )
        }
        let errors = await requests.commit(acknowledgements, by: session.member, context)
        for (id, error) in zip(acknowledgements.partitions, errors) {
            outcomes[id].acknowledgeError = error
        }
        if epoch == ShareSessions.closingEpoch {
            sessions.close(session)
        } else if acquires {
            let acquisition = ShareAcquisition(
                request,
                session,
                requests,
                context,
                maxBytes: maxBytes
            )
            for (index, result) in await acquisition.run(arrival: arrival) {
                outcomes[session.partitions[index]].fetched = result
            }
        }
        return response(outcomes, group: session.member.group, for: context.client)
    }

    private static func check(_ request: ShareFetchRequest) throws(ShareError) {
        guard (0...1).contains(request.shareAcquireMode) else {
            throw ShareError(.invalidRequest, "the acquire mode must be 0 or 1")
        }
        let limits = [request.maxBytes, request.minBytes, request.maxRecords, request.maxWaitMs]
        guard !request.isRenewAck || limits.allSatisfy({ $0 == 0 }) else {
            throw ShareError(
                .invalidRequest,
                "a request that renews locks cannot fetch: its limits and its wait must be 0"
            )
        }
    }

    private func response(
        _ outcomes: Outcomes,
        group: String,
        for client: ClientConnection
    ) -> ShareFetchResponse {
        var response = ShareFetchResponse()
        var leaders: [KnownLeader?] = []
        for entries in outcomes.all.grouped(by: \.id.topicID) {
            var topic = ShareFetchResponse.ShareFetchableTopicResponse()
            topic.topicId = entries[0].id.topicID
            for (id, outcome) in entries {
                var data = ShareFetchResponse.PartitionData()
                data.partitionIndex = id.partition
                var fetchError: ShareError?
                switch outcome.fetched {
                case .success(let delivery): data.set(delivery)
                case .failure(let error): fetchError = error
                }
                data.errorCode = fetchError?.code.rawValue ?? 0
                data.errorMessage = fetchError?.message
                data.acknowledgeErrorCode = outcome.acknowledgeError?.code.rawValue ?? 0
                data.acknowledgeErrorMessage = outcome.acknowledgeError?.message
                let leader = requests.leader(of: id, after: fetchError, outcome.acknowledgeError)
                data.currentLeader.leaderId = leader?.id?.rawValue ?? -1
                data.currentLeader.leaderEpoch = leader?.epoch.rawValue ?? -1
                leaders.append(leader)
                topic.partitions.append(data)
            }
            response.responses.append(topic)
        }
        response.nodeEndpoints = requests.endpoints(of: leaders, for: client)
        response.acquisitionLockTimeoutMs = requests.lockTimeoutMs(of: group)
        return response
    }
}

private struct Outcome {
    var fetched = Result<Delivery, ShareError>.success(Delivery())
    var acknowledgeError: ShareError?
}

/// The partitions of a response, in the order in which they were first touched.
private struct Outcomes {
    private(set) var all: [(id: SharePartitionID, outcome: Outcome)] = []
    private var indices: [SharePartitionID: Int] = [:]

    subscript(id: SharePartitionID) -> Outcome {
        get { indices[id].map { all[$0].outcome } ?? Outcome() }
        set {
            if let index = indices[id] { return all[index].outcome = newValue }
            indices[id] = all.count
            all.append((id, newValue))
        }
    }
}

extension ShareFetchResponse.PartitionData {
    fileprivate mutating func set(_ delivery: Delivery) {
        records = delivery.batches
        acquiredRecords = delivery.acquired.map {
            var range = ShareFetchResponse.AcquiredRecords()
            (range.firstOffset, range.lastOffset) = (
                $0.offsets.lowerBound.rawValue, $0.offsets.upperBound.rawValue - 1
            )
            range.deliveryCount = $0.deliveries
            return range
        }
    }
}
