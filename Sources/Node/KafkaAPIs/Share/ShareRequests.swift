import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs
import Security
import ShareDelivery

/// The steps that ShareFetch and ShareAcknowledge have in common.
struct ShareRequests: Sendable {
    /// After this time the outcome of an acknowledgement is reported as unknown.
    private static let commitTimeoutMs: Int32 = 15_000
    /// As in Kafka, whose clients send a UUID.
    private static let maxMemberIDBytes = 36

    let cache: MetadataCache
    let service: ShareService
    let gate: any ProduceAdmitting

    func sessionKey(
        group: String?,
        member: String?,
        _ context: RequestContext
    ) throws(ShareError) -> ShareSessions.Key {
        let maxBytes = GroupConfigurationKey.maxGroupIDBytes
        guard let group, (1...maxBytes).contains(group.wireByteCount) else {
            throw ShareError(.invalidRequest, "the id of a share group has 1 to \(maxBytes) bytes")
        }
        guard let member, (1...Self.maxMemberIDBytes).contains(member.wireByteCount) else {
            throw ShareError(.invalidRequest, "a member id has 1 to \(Self.maxMemberIDBytes) bytes")
        }
        return ShareSessions.Key(
            group: group,
            member: member,
            principal: context.identity.principal
        )
    }

    func lockTimeoutMs(of group: String) -> Int32 {
        Int32(clamping: service.configurations[group].lockDurationMs.rawValue)
    }

    /// The Raft group of a partition that the client may read.
    func locate(
        _ id: SharePartitionID,
        in image: MetadataImage,
        _ access: Access
    ) throws(ShareError) -> UInt64 {
        guard let name = image.topics.names[id.topicID] else { throw ShareError(.unknownTopicId) }
        if let denial = access.denial(of: .read, on: .topic(name)) {
            throw ShareError(denial.error, denial.message)
        }
        return try id.resolve(in: image.topic(id.topicID)).groupID
    }

    func shardIndex(of groupID: UInt64) -> Int {
        Placement.loop(of: groupID, of: service.shards.count)
    }

    /// Returns once all are committed or have failed; an error or `nil` per partition.
    func commit(
        _ acknowledgements: ShareAcknowledgements,
        by member: ShareMember,
        _ context: RequestContext
    ) async -> [ShareError?] {
        guard !acknowledgements.partitions.isEmpty else { return [] }
        let client = context.client
        var errors = [ShareError?](repeating: nil, count: acknowledgements.partitions.count)
        if !gate.isOpen {
            let isAdmitted = await gate.admit(
                bytes: 64 * errors.count,
                timeoutMs: { Self.commitTimeoutMs },
                since: client.loop.clock.monotonic,
                from: client,
                on: client.loop
            )
            guard isAdmitted else { return errors.map { _ in ShareError(.requestTimedOut) } }
        }
        let image = cache.image
        var byShard = service.shards.map { _ in
            [(target: ShareTarget, acknowledgements: [Acknowledgement])]()
        }
        var sent: [Int] = []
        for (index, id) in acknowledgements.partitions.enumerated() {
            do throws(ShareError) {
                let groupID = try locate(id, in: image, context.access)
                let items = try acknowledgements.parsed[index].get()
                byShard[shardIndex(of: groupID)].append(
                    (ShareTarget(index: sent.count, groupID: groupID), items)
                )
                sent.append(index)
            } catch {
                errors[index] = error
            }
        }
        guard !sent.isEmpty else { return errors }
        let wait = AcknowledgementWait(partitions: sent.count)
        for (shard, items) in zip(service.shards, byShard) where !items.isEmpty {
            await shard.acknowledge(items, by: member, wait)
        }
        await client.wait(for: wait.signal, atMost: .milliseconds(Int64(Self.commitTimeoutMs)))
        for (index, error) in zip(sent, wait.errors) { errors[index] = error }
        return errors
    }

    /// Returns the current leader, for a client that came to the wrong node (KIP-951).
    func leader(of id: SharePartitionID, after errors: ShareError?...) -> KnownLeader? {
        guard errors.contains(where: { $0?.code == .notLeaderOrFollower }) else { return nil }
        let image = cache.image
        guard let partition = try? id.resolve(in: image.topic(id.topicID)) else { return nil }
        var leader = cache.leaders.leader(of: partition.groupID)
        if leader == nil, let found = cache.leadership(of: partition, in: image) {
            leader = KnownLeader(id: found.leader, epoch: found.epoch)
        }
        return leader?.id == nil || leader?.id == cache.nodeID ? nil : leader
    }

    func endpoints<Endpoint: LeaderEndpoint>(
        of leaders: [KnownLeader?],
        for client: ClientConnection
    ) -> [Endpoint] {
        LeaderHints.endpoints(at: ClientAddresses(for: client, in: cache), among: leaders) { $0 }
    }
}

extension ShareFetchResponse.NodeEndpoint: LeaderEndpoint {}
extension ShareAcknowledgeResponse.NodeEndpoint: LeaderEndpoint {}
