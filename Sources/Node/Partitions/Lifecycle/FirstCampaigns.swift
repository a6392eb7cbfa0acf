import Platform
import RaftRuntime

/// Batches the first elections of the Raft groups that are created on one loop.
///
/// A single new group campaigns at once. When groups are created in quick succession, as by an
/// application that creates its topics, those that arrive in the pause after a campaign join the
/// next one. Their votes then share WAL writes on every node, and the next topic waits for fewer
/// writes.
final class FirstCampaigns {
    private static let pause = Nanoseconds.milliseconds(20)

    private let loop: EventLoop
    private var due: [PartitionReplica] = []
    private var isPausing = false

    init(loop: EventLoop) { self.loop = loop }

    func begin(_ replica: PartitionReplica) {
        due.append(replica)
        if !isPausing { campaign() }
    }

    private func campaign() {
        for replica in due { campaign(replica) }
        isPausing = !due.isEmpty
        due = []
        guard isPausing else { return }
        _ = loop.schedule(in: Self.pause) { [weak self] in self?.campaign() }
    }

    /// Campaigns, and retries until there is a leader, since the other initial voters may not have
    /// started yet.
    private func campaign(_ replica: PartitionReplica, after delay: Nanoseconds = 0) {
        guard replica.info.leader == nil else { return }
        replica.campaign(asksFirst: delay > 0)
        let next = delay == 0 ? Nanoseconds.milliseconds(10) : 2 * delay
        guard next < .milliseconds(400) else { return }
        _ = loop.schedule(in: next) { [weak self, weak replica] in
            if let replica { self?.campaign(replica, after: next) }
        }
    }
}
