import Platform
import Raft

/// Limits the concurrent elections of one loop, and queues the others in their order of arrival.
///
/// A slot is freed when a leader is known, or after a timeout. So thousands of groups whose leader died
/// elect new ones quickly, without flooding the network.
struct Elections {
    private let limit: Int
    private var running: [PartitionReplica] = []
    private var queue: [PartitionReplica] = []
    private var taken = 0

    init(limit: Int) { self.limit = limit }

    /// Whether no queued replica can get a slot now.
    var isIdle: Bool { taken == queue.count || running.count >= limit }

    var runningCount: Int { running.count }

    /// Takes a slot and returns true if one is free; otherwise queues the replica.
    mutating func enter(_ replica: PartitionReplica, until tick: UInt64) -> Bool {
        switch replica.scheduling.election {
        case .running: return true
        case .queued: return false
        case .outside: break
        }
        guard running.count < limit, taken == queue.count else {
            replica.scheduling.election = .queued
            queue.append(replica)
            return false
        }
        replica.scheduling.election = .running(until: tick)
        running.append(replica)
        return true
    }

    mutating func leave(_ replica: PartitionReplica) {
        let place = replica.scheduling.election
        replica.scheduling.election = .outside
        // A queued replica stays in the queue, and is skipped when it reaches the front.
        guard case .running = place, let at = running.firstIndex(where: { $0 === replica }) else {
            return
        }
        running.swapAt(at, running.count - 1)
        running.removeLast()
    }

    /// The next queued replica, if a slot is free.
    mutating func next(until tick: UInt64) -> PartitionReplica? {
        while taken < queue.count, running.count < limit {
            let replica = queue[taken]
            taken += 1
            if taken == queue.count {
                queue.removeAll(keepingCapacity: true)
                taken = 0
            }
            guard replica.scheduling.election == .queued else { continue }
            replica.scheduling.election = .running(until: tick)
            running.append(replica)
            return replica
        }
        return nil
    }

    /// Frees the slots that have timed out; a replica that still has no leader requests another.
    mutating func expire(_ now: UInt64) {
        for replica in running {
            if case .running(let until) = replica.scheduling.election, until <= now {
                leave(replica)
            }
        }
    }
}

/// The leaders on this node that have stopped or failed, until their groups show a later term.
///
/// This node's heartbeats continue, so quiescent followers would never notice the leader's end.
struct Resignations {
    private struct Resignation {
        let term: Term
        let from: ReplicaID
        /// The possible successors, best first.
        let successors: [ReplicaID]
        var next: UInt64
        var tries: Int
    }

    private static let maxTries = 50
    private var pending: [(group: UInt64, resignation: Resignation)] = []

    var isEmpty: Bool { pending.isEmpty }

    /// - Returns: The messages to send at once.
    mutating func begin(
        _ replica: PartitionReplica,
        linked: [ReplicaID],
        now: UInt64
    ) -> [Message] {
        let status = replica.status
        let successors = status.peers.filter { $0.id != status.id && !$0.isLearner }
            .sorted { left, right in
                let (a, b) = (linked.contains(left.id), linked.contains(right.id))
                return a != b ? a : (left.match, right.id) > (right.match, left.id)
            }.map(\.id)
        guard !successors.isEmpty else { return [] }
        end(replica.group)
        let resignation = Resignation(
            term: status.term,
            from: status.id,
            successors: successors,
            next: now + 1,
            tries: 1
        )
        pending.append((replica.group, resignation))
        return [Self.handOver(resignation)]
    }

    private static func handOver(_ resignation: Resignation) -> Message {
        CoverageMark.leadershipHandedOver.hit()
        let successor = resignation.successors[
            (resignation.tries - 1) % resignation.successors.count
        ]
        return Message(
            from: resignation.from,
            to: successor,
            term: resignation.term,
            body: .timeoutNow
        )
    }

    /// A message of the group with a later term ends the resignation.
    mutating func recordTerm(_ group: UInt64, _ term: Term) {
        guard !pending.isEmpty else { return }
        pending.removeAll { $0.group == group && term > $0.resignation.term }
    }

    mutating func end(_ group: UInt64) { pending.removeAll { $0.group == group } }

    /// The messages to send again.
    mutating func due(_ now: UInt64, every ticks: UInt64) -> [(UInt64, Message)] {
        guard !pending.isEmpty else { return [] }
        var messages: [(UInt64, Message)] = []
        for place in pending.indices where pending[place].resignation.next <= now {
            pending[place].resignation.tries += 1
            pending[place].resignation.next = now + ticks
            messages.append((pending[place].group, Self.handOver(pending[place].resignation)))
        }
        pending.removeAll { $0.resignation.tries > Self.maxTries }
        return messages
    }
}
