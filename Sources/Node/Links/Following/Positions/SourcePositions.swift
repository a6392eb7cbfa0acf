import ClusterMetadata
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// A group's committed offsets.
typealias GroupPositions = [PartitionID: GroupOffset]
typealias PositionsByGroup = [String: GroupPositions]

extension GroupOffset {
    /// Returns the lower position; at equal offsets `source`, whose metadata may be newer.
    func capped(at source: GroupOffset) -> GroupOffset { offset >= source.offset ? source : self }
}

/// The committed offsets of a source's groups on some mirrored topics.
struct SourcePositions: Sendable {
    /// The groups that could be read; a group known to the link has an entry even without
    /// positions.
    var groups: PositionsByGroup = [:]
    var withMembers: Set<String> = []
    /// By group, why it could not be read.
    var failures: [String: String] = [:]
    /// Why the source may have more groups.
    var listFailure: String?

    /// Whether the group is known to have committed an offset above `offset`.
    func isPast(_ offset: Offset, in partition: PartitionID, group: String) -> Bool {
        guard let position = groups[group]?[partition] else { return false }
        return position.offset > offset
    }

    /// Applies the rewinds and deletions that the source has had since `earlier` was read.
    ///
    /// A rewound group processes records again, and an earlier cut does not cover the new outputs.
    func cap(_ earlier: inout PositionsByGroup) {
        for (id, positions) in earlier where failures[id] == nil {
            var capped: GroupPositions = [:]
            for (partition, current) in groups[id] ?? [:] {
                capped[partition] = positions[partition]?.capped(at: current)
            }
            earlier[id] = capped.isEmpty ? nil : capped
        }
    }
}

/// Reads positions from a source; a broker or a coordinator that is down fails only its own groups.
struct SourcePositionReader {
    let scope: ComparisonScope
    /// By name, the ids that the topics have here.
    let topics: [String: KafkaUUID]

    private var client: ClusterClient { scope.source.client }
    private var occasion: ComparisonScope.Occasion { scope.occasion }

    /// No broker lists a group whose coordinator is being elected, so some are asked for anyway.
    ///
    /// The `followed` groups have been on the source, and the `local` ones have positions here.
    func read(
        followed: Set<String>,
        local: Set<String>
    ) async throws(ClientError) -> SourcePositions {
        var found = SourcePositions()
        let known = try await list(into: &found).union(followed)
        let ids = known.union(local).filter(scope.link.groups.matches).sorted()
        guard !topics.isEmpty, !ids.isEmpty else { return found }
        let unrouted = ids.filter { client.routes.node(of: .group($0)) == nil }
        let lookups = unrouted.isEmpty ? [:] : try await client.coordinators(of: unrouted)
        // The last step needs final offsets, so one that an open transaction may change is an error.
        var isStable = false
        if occasion == .lastStep {
            isStable = try await client.version(of: OffsetFetchRequest.self) >= 7
        }
        let results = await client.concurrently(ids) { [isStable] id async throws(ClientError) in
            _ = try lookups[id]?.get()
            return try await positions(of: id, isStable: isStable)
        }
        for (id, result) in zip(ids, results) {
            switch result {
            case .success(let positions):
                if known.contains(id) || !positions.isEmpty { found.groups[id] = positions }
            case .failure(let error):
                guard known.contains(id) || error.code != .groupAuthorizationFailed else {
                    continue
                }
                found.failures[id] = message(of: error)
            }
        }
        return found
    }

    /// The ids of all but share groups.
    private func list(into found: inout SourcePositions) async throws(ClientError) -> Set<String> {
        let coordinators = occasion == .round ? [] : try await coordinators()
        var ids: Set<String> = []
        for (broker, result) in await scope.sourceGroups().byBroker {
            switch result {
            case .success(let listed):
                let groups = listed.filter { !$0.isShareGroup }
                ids.formUnion(groups.map(\.id))
                found.withMembers.formUnion(groups.filter(\.hasMembers).map(\.id))
            case .failure(let error):
                guard coordinators.isEmpty || coordinators.contains(broker) else { continue }
                found.listFailure = message(of: error)
            }
        }
        if coordinators.contains(where: { $0 < 0 }) {
            found.listFailure = "a partition of __consumer_offsets has no leader"
        } else if occasion == .lastStep, coordinators != (try await self.coordinators()) {
            found.listFailure = "a coordinator has moved meanwhile"
        }
        return ids
    }

    /// The leader of each partition of `__consumer_offsets`; none if the source does not show them.
    ///
    /// A source logs a denial for a topic that is asked for by name.
    private func coordinators() async throws(ClientError) -> [Int32] {
        let topics = try await client.metadata(of: nil).topics
        let offsets = topics.first { $0.name == InternalTopic.consumerOffsets.rawValue }
        return (offsets?.partitions ?? []).sorted { $0.partitionIndex < $1.partitionIndex }
            .map(\.leaderId)
    }

    private func positions(
        of group: String,
        isStable: Bool
    ) async throws(ClientError) -> GroupPositions {
        var request = OffsetFetchRequest(group: group, nil)
        request.requireStable = isStable
        let response = try await client.send(request, to: .group(group), versions: 2...7) {
            [$0.errorCode]
        }
        guard response.errorCode != ErrorCode.groupIdNotFound.rawValue else { return [:] }
        try ClientError.check(response.errorCode, "OffsetFetch")
        var positions: GroupPositions = [:]
        for topic in response.topics {
            guard let id = topics[topic.name] else { continue }
            for entry in topic.partitions {
                try ClientError.check(entry.errorCode, "the offsets in topic \(topic.name)")
                guard entry.committedOffset >= 0 else { continue }
                positions[PartitionID(topic: id, index: entry.partitionIndex)] =
                    GroupOffset(Offset(entry.committedOffset), metadata: entry.metadata ?? "")
            }
        }
        return positions
    }
}
