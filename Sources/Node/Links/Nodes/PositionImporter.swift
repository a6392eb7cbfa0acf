import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import ShareDelivery

/// Creates a topic as for a client that needs it.
package protocol OnDemandTopics: Sendable {
    func create(_ topic: InternalTopic) async throws(MetadataError)
}

/// The positions of one group that a link offers to its coordinator.
package struct GroupImport: Sendable, Equatable, BinaryCodable {
    let group: String
    let isShareGroup: Bool
    let offsets: [ImportedOffset]

    package static let layout = Layout(Self.init, \.group, \.isShareGroup, \.offsets)
}

extension ImportedOffset: BinaryCodable {
    package static let layout = Layout(
        Self.init(_:topicID:offset:metadata:wasPrimary:),
        fields: Field(\.partition, as: .named),
        Field(\.topicID),
        Field(\.offset),
        Field(\.metadata),
        Field(\.wasPrimary)
    )
}

/// Takes positions to their groups' coordinators, in few calls per node.
package struct PositionImporter: NodeCallHandler {
    static let call = NodeCall(
        .importPositions,
        request: [GroupImport].layout.ignoringTrailingBytes,
        response: .results(.anyErrorCode)
    )
    private static let maxCallBytes = 1 << 20
    /// Even with the longest metadata, this many offsets fit into a call.
    private static let offsetsPerImport = 1_000

    private let cluster: ClusterState
    private let groups: GroupService
    let deliveries: DeliveryImporter
    private let topics: any OnDemandTopics

    package init(
        cluster: ClusterState,
        groups: GroupService,
        shares: ShareStateClient,
        topics: any OnDemandTopics
    ) {
        self.cluster = cluster
        self.groups = groups
        deliveries = DeliveryImporter(
            cluster: cluster,
            groups: groups,
            shares: shares,
            topics: topics
        )
        self.topics = topics
    }

    /// The groups whose positions were not committed, and why.
    func commit(_ imports: [GroupImport]) async -> [(group: String, code: ErrorCode)] {
        guard !imports.isEmpty else { return [] }
        if cluster.image.topic(InternalTopic.consumerOffsets.rawValue) == nil {
            // Without it no group has a coordinator, which is reported below.
            try? await topics.create(.consumerOffsets)
        }
        let byNode = Dictionary(grouping: imports) { groups.coordinator(of: $0.group) ?? -1 }
        let results = await cluster.loop.concurrently(byNode.sorted { $0.key < $1.key }) {
            node,
            imports in
            var results: [(group: String, code: ErrorCode)] = []
            for call in Self.calls(imports) {
                results += zip(call, await send(call, to: node)).map { ($0.group, $1) }
            }
            return results
        }
        return results.joined().filter { $0.code != .none }
    }

    private static func calls(_ imports: [GroupImport]) -> [[GroupImport]] {
        var (calls, bytes): ([[GroupImport]], Int) = ([], maxCallBytes)
        for whole in imports {
            for offsets in whole.offsets.batches(of: offsetsPerImport) {
                // Two parts of a group in one call would be in flight at the same time, and
                // conflict.
                if bytes >= maxCallBytes || calls.last?.last?.group == whole.group {
                    calls.append([])
                    bytes = 0
                }
                calls[calls.count - 1].append(
                    GroupImport(
                        group: whole.group,
                        isShareGroup: whole.isShareGroup,
                        offsets: offsets
                    )
                )
                bytes += offsets.reduce(whole.group.utf8.count) {
                    $0 + 33 + $1.partition.topic.utf8.count + $1.metadata.utf8.count
                }
            }
        }
        return calls
    }

    /// Returns an error code per import.
    private func send(_ imports: [GroupImport], to node: NodeID) async -> [ErrorCode] {
        guard node != cluster.nodeID else { return await commitHere(imports) }
        guard node >= 0,
            let codes = try? await cluster.network?.send(
                Self.call,
                imports,
                to: node,
                within: .seconds(10)
            )
        else { return imports.map { _ in .coordinatorNotAvailable } }
        return imports.indices.map { $0 < codes.count ? codes[$0] : .unknownServerError }
    }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { imports, _ in await commitHere(imports) }]
    }

    private func commitHere(_ imports: [GroupImport]) async -> [ErrorCode] {
        await cluster.loop.concurrently(imports, limit: 256) { await commit($0) }
    }

    private func commit(_ asked: GroupImport) async -> ErrorCode {
        guard !asked.isShareGroup else { return await deliveries.moveStartOffsets(asked) }
        let time = cluster.localNode.clusterClock.now
        let reply = await groups.request(key: asked.group) { shard, token, now in
            shard.importOffsets(
                asked.offsets,
                of: asked.group,
                clusterTime: time,
                token: token,
                now: now
            )
        }
        guard case .offsetCommit(let response) = reply else { return .notCoordinator }
        return Self.firstError(response.topics.flatMap(\.partitions).map(\.errorCode))
    }

    static func firstError(_ codes: [Int16]) -> ErrorCode {
        ErrorCode(rawValue: codes.first { $0 != 0 } ?? 0) ?? .unknownServerError
    }
}
