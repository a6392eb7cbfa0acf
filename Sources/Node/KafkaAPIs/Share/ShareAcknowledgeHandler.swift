import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs
import ShareDelivery

/// ShareAcknowledge: ends or renews locks, and responds once that is committed (KIP-932).
struct ShareAcknowledgeHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...2

    let requests: ShareRequests

    func handle(
        _ request: ShareAcknowledgeRequest,
        _ context: RequestContext
    ) async -> ShareAcknowledgeResponse? {
        var response = ShareAcknowledgeResponse()
        let (sessions, epoch) = (requests.service.sessions, request.shareSessionEpoch)
        let session: ShareSessions.Session
        do {
            let key = try requests.sessionKey(
                group: request.groupId,
                member: request.memberId,
                context
            )
            session = try sessions.resume(key, epoch: epoch)
        } catch {
            (response.errorCode, response.errorMessage) = (error.code.rawValue, error.message)
            return response
        }
        var acknowledgements = ShareAcknowledgements(allowsRenewal: request.isRenewAck)
        for topic in request.topics {
            for partition in topic.partitions {
                let id = SharePartitionID(
                    topicID: topic.topicId,
                    partition: partition.partitionIndex
                )
                acknowledgements.add(partition.acknowledgementBatches, for: id)
            }
        }
        let errors = await requests.commit(acknowledgements, by: session.member, context)
        if epoch == ShareSessions.closingEpoch { sessions.close(session) }

        var leaders: [KnownLeader?] = []
        for entries in zip(acknowledgements.partitions, errors).grouped(by: \.0.topicID) {
            var topic = ShareAcknowledgeResponse.ShareAcknowledgeTopicResponse()
            topic.topicId = entries[0].0.topicID
            for (id, error) in entries {
                var data = ShareAcknowledgeResponse.PartitionData()
                let leader = requests.leader(of: id, after: error)
                data.partitionIndex = id.partition
                (data.errorCode, data.errorMessage) = (error?.code.rawValue ?? 0, error?.message)
                data.currentLeader.leaderId = leader?.id?.rawValue ?? -1
                data.currentLeader.leaderEpoch = leader?.epoch.rawValue ?? -1
                leaders.append(leader)
                topic.partitions.append(data)
            }
            response.responses.append(topic)
        }
        response.nodeEndpoints = requests.endpoints(of: leaders, for: context.client)
        response.acquisitionLockTimeoutMs = requests.lockTimeoutMs(of: session.member.group)
        return response
    }
}
