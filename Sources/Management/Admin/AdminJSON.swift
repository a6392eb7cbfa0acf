import Platform

/// The JSON forms of the values of ``AdminView``.
extension ClusterMembers {
    var json: JSONValue {
        .object([
            "cluster_id": .string(clusterID),
            "cluster_uuid": clusterUUID.map { .string($0) } ?? .null,
            "node_id": .integer(nodeID),
            "metadata_leader": .optional(metadataLeader),
            "feature_level": .integer(featureLevel),
            "members": .array(members.map(\.json)),
        ])
    }
}

extension ClusterMembers.Member {
    package var json: JSONValue {
        .object([
            "id": .integer(id), "kafka_address": .optional(kafkaAddress),
            "raft_address": .optional(raftAddress), "rack": .optional(rack),
            "registered": .bool(isRegistered), "fenced": .bool(isFenced),
            "stopping": .bool(isStopping), "voter": .bool(isVoter), "alive": .bool(isAlive),
            "draining": .bool(isDraining), "cordoned": .bool(isCordoned),
            "emptied": .bool(isEmptied), "disk_failed": .bool(hasFailedDisk),
            "version": .optional(version),
            "max_feature_level": .optional(maxFeatureLevel),
            "listeners": .array(
                listeners.map {
                    .object([
                        "name": .string($0.name), "protocol": .string($0.securityProtocol),
                        "address": .string($0.address),
                    ])
                }
            ),
        ])
    }
}

extension PartitionStatus {
    var json: JSONValue {
        .object([
            "topic": .string(topic), "partition": .integer(partition), "leader": .optional(leader),
            "leader_epoch": .integer(leaderEpoch),
            "replicas": .array(replicas.map { .integer($0) }),
            "in_sync_replicas": .array(inSyncReplicas.map { .integer($0) }),
            "log_start_offset": .optional(logStartOffset),
            "high_watermark": .optional(highWatermark),
            "local_start_offset": .optional(tiering?.localStartOffset),
            "remote_end_offset": .optional(tiering?.remoteEndOffset),
        ])
    }
}

extension NodeChangeResult {
    /// The HTTP response; `fact` names the JSON member that is true on success.
    func response(of node: Int32, _ fact: String) -> AdminResponse {
        switch self {
        case .done: .json(.object(["node": .integer(node), fact: .bool(true)]))
        case .unknownNode: .error(404, "there is no node \(node)")
        case .refused(let reason): .error(409, reason)
        case .unavailable(let reason): .error(503, reason)
        case .movingKeptReplicas(let reason): .error(503, reason, code: .keptReplicasMoving)
        }
    }
}

extension LeadershipTransfer {
    func response(topic: String, partition: Int32, to node: Int32) -> AdminResponse {
        let name = "\(topic)-\(partition)"
        switch self {
        case .transferred, .alreadyLeader:
            return .json(
                .object([
                    "topic": .string(topic), "partition": .integer(partition),
                    "leader": .integer(node), "changed": .bool(self == .transferred),
                ])
            )
        case .unknownPartition: return .error(404, "there is no partition \(name)")
        case .notAReplica(let replicas):
            let nodes = replicas.map { "\($0)" }.joined(separator: ", ")
            return .error(409, "node \(node) has no replica of \(name); expected one of \(nodes)")
        case .leaderless: return .error(503, "\(name) has no leader that could hand over")
        case .targetUnavailable(let reason): return .error(409, reason)
        case .busy: return .error(409, "another change of \(name) is in progress")
        case .timedOut: return .error(504, "node \(node) did not take over in time")
        case .failed(let reason): return .error(500, reason)
        }
    }
}
