import Coordinators
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import Security
import Synchronization

package struct SharePartitionID: Hashable, Sendable {
    package let topicID: KafkaUUID
    package let partition: Int32

    package init(topicID: KafkaUUID, partition: Int32) {
        self.topicID = topicID
        self.partition = partition
    }
}

/// The owner of locks on this node, from a member's first session until its last one ends.
package final class ShareMember: Sendable {
    package let group: String
    let id: UInt32
    private let left = Atomic(false)
    /// The signal of its latest fetch.
    private let fetch = Mutex<Signal?>(nil)

    init(group: String, id: UInt32) {
        self.group = group
        self.id = id
    }

    package var hasLeft: Bool { left.load(ordering: .sequentiallyConsistent) }

    /// Ends the wait of the member's earlier fetch.
    ///
    /// Otherwise small requests on many connections could each wait at all partitions of its session.
    package func beginFetch(firing signal: Signal) { replaceFetch(by: signal) }

    /// Whether the fetch with this signal may still acquire; the signal fires when that ends.
    package func isFetching(with signal: Signal) -> Bool {
        !hasLeft && fetch.withLock { $0 === signal }
    }

    fileprivate func leave() {
        left.store(true, ordering: .sequentiallyConsistent)
        replaceFetch(by: nil)
    }

    private func replaceFetch(by signal: Signal?) {
        let earlier = fetch.withLock { current in
            defer { current = signal }
            return current
        }
        earlier?.fire()
    }
}

/// The share sessions of a node: per member, the next request's epoch and the partitions to fetch.
///
/// A session belongs to its member, who may use it on any connection. As in Kafka, it ends with the
/// connection that opened it.
package final class ShareSessions: Sendable {
    package struct Key: Hashable, Sendable {
        let group: String
        let member: String
        /// Member ids are not secret, so the same id under another principal is another member.
        let principal: Principal

        package init(group: String, member: String, principal: Principal) {
            self.group = group
            self.member = member
            self.principal = principal
        }
    }

    /// A session as of one request.
    package struct Session: Sendable {
        package let member: ShareMember
        package fileprivate(set) var partitions: [SharePartitionID] = []
        fileprivate let key: Key
        /// Distinguishes the session from the member's earlier and later ones.
        fileprivate let number: UInt32
        /// The connection that opened the session.
        fileprivate let connection: any RequestOrigin
        /// For ``RequestOrigin/forget(_:)``.
        fileprivate var watch: Int?
        fileprivate var nextEpoch: Int32 = 1
    }

    private struct State {
        var sessions: [Key: Session] = [:]
        var lastNumber: UInt32 = 0
        let charge: MemoryCharge

        var maxBytes: Int { charge.share.limit / 2 }
    }

    package static let openingEpoch: Int32 = 0
    package static let closingEpoch: Int32 = -1
    private static let bytesPerSession = 512

    private let limit: Int
    private let shards: [ShareShard]
    private let state: Mutex<State>

    init(limit: Int, memory: MemoryShare, shards: [ShareShard], metrics: MetricsRegistry) {
        self.limit = limit
        self.shards = shards
        state = Mutex(State(charge: MemoryCharge(to: memory)))
        metrics.sampled("chronik_share_sessions", "Share sessions on this node.", kind: .gauge) {
            [weak self] in Double(self?.state.withLock { $0.sessions.count } ?? 0)
        }
    }

    package var usage: (used: Int, max: Int) { (state.withLock { $0.sessions.count }, limit) }
    package var byteUsage: (used: Int, max: Int) {
        state.withLock { ($0.charge.bytes, $0.maxBytes) }
    }

    /// Opens a session in place of the member's last one, whose locks it keeps.
    package func open(
        _ key: Key,
        partitions: [SharePartitionID],
        on connection: any RequestOrigin
    ) throws(ShareError) -> Session {
        let (session, old) = try state.withLock { (state) throws(ShareError) in
            let old = state.sessions[key]
            guard old != nil || state.sessions.count < limit else {
                throw ShareError(
                    .shareSessionLimitReached,
                    "this node has \(limit) share sessions (group.share.max.share.sessions)"
                )
            }
            state.lastNumber &+= 1
            var session = Session(
                member: old?.member ?? ShareMember(group: key.group, id: state.lastNumber),
                key: key,
                number: state.lastNumber,
                connection: connection
            )
            session.partitions = partitions.distinct(by: \.self)
            try Self.set(key, to: session, in: &state)
            return (session, old)
        }
        if let old, let watch = old.watch { old.connection.forget(watch) }
        let number = session.number
        let watch = connection.onEnd { [weak self] in self?.close(key, number: number) }
        let isOpen = state.withLock { state in
            guard state.sessions[key]?.number == number else { return false }
            state.sessions[key]?.watch = watch
            return true
        }
        // A request on another loop has closed or replaced it meanwhile.
        if !isOpen { connection.forget(watch) }
        return session
    }

    /// Checks a request's epoch, and takes its changes; after the closing epoch ``close(_:)`` is due.
    package func resume(
        _ key: Key,
        epoch: Int32,
        adding added: [SharePartitionID] = [],
        forgetting forgotten: Set<SharePartitionID> = []
    ) throws(ShareError) -> Session {
        try state.withLock { (state) throws(ShareError) in
            guard epoch != Self.openingEpoch else { throw ShareError(.invalidShareSessionEpoch) }
            guard var session = state.sessions[key] else { throw ShareError(.shareSessionNotFound) }
            guard epoch != Self.closingEpoch else { return session }
            guard epoch == session.nextEpoch else { throw ShareError(.invalidShareSessionEpoch) }
            session.nextEpoch = epoch == .max ? 1 : epoch + 1
            if !added.isEmpty {
                session.partitions = (session.partitions + added).distinct(by: \.self)
            }
            if !forgotten.isEmpty { session.partitions.removeAll(where: forgotten.contains) }
            try Self.set(key, to: session, in: &state)
            return session
        }
    }

    /// Ends the session, unless the member has opened another, and releases its records.
    package func close(_ session: Session) { close(session.key, number: session.number) }

    private func close(_ key: Key, number: UInt32) {
        let closed = state.withLock { state -> Session? in
            guard let session = state.sessions[key], session.number == number else { return nil }
            // Only growth is refused.
            try? Self.set(key, to: nil, in: &state)
            return session
        }
        guard let closed else { return }
        if let watch = closed.watch { closed.connection.forget(watch) }
        closed.member.leave()
        for shard in shards { shard.releaseAll(of: closed.member) }
    }

    /// Sessions may take half of the memory, however full the groups' records have made it.
    private static func set(
        _ key: Key,
        to session: Session?,
        in state: inout State
    ) throws(ShareError) {
        func bytes(_ session: Session?) -> Int {
            guard let session else { return 0 }
            let key = session.key
            return bytesPerSession + key.group.utf8.count + key.member.utf8.count
                + key.principal.name.utf8.count
                + session.partitions.count * MemoryLayout<SharePartitionID>.stride
        }
        let growth = bytes(session) - bytes(state.sessions[key])
        guard growth <= 0 || state.charge.bytes + growth <= state.maxBytes else {
            throw ShareError(
                .shareSessionLimitReached,
                "the memory for share sessions is full; close consumers, or raise memory.bytes"
            )
        }
        state.charge.bytes += growth
        state.sessions[key] = session
        precondition(
            state.sessions.isEmpty == (state.charge.bytes == 0),
            "\(state.sessions.count) sessions are counted as \(state.charge.bytes) bytes"
        )
    }
}
