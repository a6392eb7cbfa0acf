import Bytes
import ClusterMetadata
import KafkaHistory
import KafkaMessages
import Simulator

/// Leaves state behind on each day of a long run, and checks by name that expiry removes it.
///
/// Most of it is too small to show in a ``UsageSeries``.
struct ExpiryAudit {
    private enum Kind: String, CaseIterable {
        case topic = "deleted topic"
        case group
        case transactionalID = "transactional id"

        /// The default retention, the day of use, and a day for the checks.
        var days: Int { self == .topic ? 3 : 9 }
    }

    /// A week each for retention, the open segment, and a mirror's segment after a new copy; and a
    /// day each for an undo and the recovery points.
    private static let recordDays = 23
    /// No act touches it, because an undo restarts the retention of the offsets that it restores.
    private static let committedTopic = "archive"

    /// By day, the number of records that had been sent.
    private var sent: [Int: Int] = [:]

    /// The name of a day's topic, group and transactional id.
    static func name(ofDay day: Int) -> String { "scratch-\(day)" }

    mutating func leaveState(at site: SwarmSite) async throws(Abandoned) {
        let name = Self.name(ofDay: site.day)
        sent[site.day] = site.swarm.ledger.nextID
        try await site.delete(site.create(name))
        try await site.create(Self.committedTopic)
        try await site.seekToStart(name, in: Self.committedTopic)
        try await site.eventually {
            await Self.list(.group, at: site)?.contains(name) == true ? nil : "no group \(name)"
        }
    }

    func check(_ site: SwarmSite) async throws(Abandoned) {
        for kind in Kind.allCases {
            let expired = sent.keys.filter { $0 + kind.days <= site.day }.map(Self.name(ofDay:))
            try await site.eventually(.unboundedGrowth) {
                guard let names = await Self.list(kind, at: site) else {
                    return "no list of each \(kind.rawValue)"
                }
                return names.first(where: expired.contains).map { "\(kind.rawValue) \($0) stays" }
            }
        }
        guard let limit = sent[site.day - Self.recordDays - 1] else { return }
        for (key, bytes) in (site.store?.objects ?? [:]).sorted(by: { $0.key < $1.key }) {
            let oldest = UndoLedger.names(in: bytes.array).compactMap { Int($0) }.min()
            if let oldest, oldest < limit {
                throw site.fail(.unboundedGrowth, "\(key) still holds record \(oldest)")
            }
        }
    }

    /// `nil` unless every node responds.
    private static func list(_ kind: Kind, at site: SwarmSite) async -> [String]? {
        var names: [String] = []
        for node in site.world.nodes {
            switch kind {
            case .topic: names += node.image.undo.all.map(\.topic)
            case .group:
                let response = await site.requests.ask(node.id, ListGroupsRequest(), 0)
                guard let response, response.errorCode == 0 else { return nil }
                names += response.groups.map(\.groupId)
            case .transactionalID:
                let response = await site.requests.ask(node.id, ListTransactionsRequest(), 0)
                guard let response, response.errorCode == 0 else { return nil }
                names += response.transactionStates.map(\.transactionalId)
            }
        }
        return names
    }
}
