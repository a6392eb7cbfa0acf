import ClusterMetadata
import KafkaClient
import KafkaProtocol
import KafkaWire
import Platform

/// A group's position in a promoted partition, and whether `copy-back` gives it to the source.
struct ReturningPosition {
    enum Origin: Equatable {
        /// The link has copied the position, so the source's is the same or newer.
        case imported
        /// The position was set here since the promotion.
        case setHere(time: Int64)
        /// A start offset has no time, and release 0.3.0 does not report the time of a commit.
        case unknown
    }

    let offset: Int64
    let origin: Origin
    let promotionOffset: Int64

    /// `translated` is this position in the source's offsets, and `theirs` the source's own.
    func replaces(_ theirs: GroupQueries.Commit?, with translated: Int64) -> Bool {
        guard let theirs else { return true }
        guard translated != theirs.offset else { return false }
        let isForward = translated > theirs.offset
        switch origin {
        // The times are from two nodes' clocks, but no import is beyond the promotion.
        case .imported: return isForward && offset > promotionOffset
        case .unknown: return isForward
        case .setHere(let time):
            if let theirTime = theirs.time { return time > theirTime }
            // Only after an earlier copy can the group be beyond the promotion there.
            return isForward || theirs.offset <= promotionOffset
        }
    }
}

/// The committed offsets and start offsets that `copy-back` may carry.
struct ReturningPositions {
    private struct Group {
        let id: String
        let isShareGroup: Bool
        let positions: [TopicPartition: ReturningPosition]
    }

    private var groups: [Group] = []

    var groupCount: Int { groups.count }

    /// Fails while one of the groups has members, since its positions would still move.
    init(of filter: NameFilter, in topics: [LinkView.Topic], here: BatchClient) async throws {
        var promotions: [TopicPartition: (offset: Int64, time: Int64)] = [:]
        for topic in topics {
            let time = topic.promotion?["time_ms"]?.integerValue ?? 0
            for partition in topic.partitions {
                promotions[partition.id] = partition.promotionOffset.map { ($0, time) }
            }
        }
        let queries = GroupQueries(client: here)
        let ids = await queries.ids().filter(filter.matches)
        let results = try await queries.describe(ids).filter { $1.error?.code != .groupIdNotFound }
        let described = here.failures.values(of: ids, in: results).map(\.value)
        let commits = try await Self.read(described.map { ($0.id, $0.kind == .share) }, from: here)
        for group in described {
            var positions: [TopicPartition: ReturningPosition] = [:]
            for (id, commit) in commits[group.id] ?? [:] {
                guard let promotion = promotions[id] else { continue }
                positions[id] = ReturningPosition(
                    offset: commit.offset,
                    origin: commit.time.map { $0 > promotion.time ? .setHere(time: $0) : .imported }
                        ?? .unknown,
                    promotionOffset: promotion.offset
                )
            }
            guard !positions.isEmpty else { continue }
            try group.requireInactive()
            groups.append(
                Group(id: group.id, isShareGroup: group.kind == .share, positions: positions)
            )
        }
        try here.failures.check()
    }

    /// A group that does not exist has no position; one that fails is reported, and left out.
    private static func read(
        _ groups: [(id: String, isShareGroup: Bool)],
        from client: BatchClient
    ) async throws -> [String: [TopicPartition: GroupQueries.Commit]] {
        let starts = try await ShareGroupQueries(client: client)
            .progress(of: groups.filter(\.isShareGroup).map(\.id))
            .mapValues {
                $0.map { $0.compactMapValues { $0.start.map { GroupQueries.Commit(offset: $0) } } }
            }
        return try await GroupQueries(client: client)
            .commits(groups.filter { !$0.isShareGroup }.map(\.id))
            .merging(starts) { $1 }
            .compactMapValues {
                $0.error?.code == .groupIdNotFound ? [:] : client.failures.value(of: $0)
            }
    }

    func offsets(in partition: TopicPartition) -> [Int64] {
        groups.compactMap { $0.positions[partition]?.offset }
    }

    /// Returns the positions that were set, and the groups that stay elsewhere on the source.
    func carry(
        _ translations: [TopicPartition: [Int64: Int64]],
        to source: BatchClient
    ) async throws -> (moved: Table, kept: [Difference]) {
        var table = Table(["group", "topic", "partition", "offset", "source_offset"])
        var kept: [Difference] = []
        let current = try await Self.read(groups.map { ($0.id, $0.isShareGroup) }, from: source)
        for group in groups {
            guard let old = current[group.id] else { continue }
            var (new, others): (GroupQueries.Offsets, [String]) = ([:], [])
            for (id, position) in group.positions.sorted(by: { $0.key < $1.key }) {
                guard let translated = translations[id]?[position.offset] else { continue }
                if position.replaces(old[id], with: translated) {
                    new[id] = translated
                } else if let theirs = old[id]?.offset, theirs != translated {
                    others.append("\(id) at \(theirs), not \(translated)")
                }
            }
            let results =
                group.isShareGroup
                ? try await ShareGroupQueries(client: source).alter(new, in: group.id)
                : try await GroupQueries(client: source).commit(new, in: group.id)
            for (id, _) in source.failures.values(of: new.keys.sorted(), in: results) {
                table.append([
                    .name(group.id), .name(id.topic), .integer(id.partition),
                    .integer(group.positions[id]?.offset), .integer(new[id]),
                ])
            }
            if !others.isEmpty { kept.append(Self.difference(of: group, staying: others)) }
        }
        return (table, kept)
    }

    private static func difference(of group: Group, staying places: [String]) -> Difference {
        Difference(
            group.isShareGroup ? .deliveryState : .positions,
            group.id.wireText,
            .differs,
            .decision,
            "group \(group.id.wireText) keeps its position on the source, which may be the newer one: "
                + abridged(places, separator: "; "),
            remedy: "if it is not, run `chronik group seek` there"
        )
    }
}
