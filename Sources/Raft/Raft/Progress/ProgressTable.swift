/// The progress of every replica of the membership, sorted by id.
struct ProgressTable {
    private(set) var replicas: [Progress] = []

    func slot(of id: ReplicaID) -> Int? {
        for slot in replicas.indices where replicas[slot].id >= id {
            return replicas[slot].id == id ? slot : nil
        }
        return nil
    }

    subscript(slot: Int) -> Progress {
        _read { yield replicas[slot] }
        _modify { yield &replicas[slot] }
    }

    func of(_ id: ReplicaID) -> Progress? { slot(of: id).map { replicas[$0] } }

    func match(of id: ReplicaID) -> LogIndex? { slot(of: id).map { replicas[$0].match } }

    /// The highest index that a majority of each of the membership's voter sets holds.
    func committedIndex(of membership: borrowing Membership) -> LogIndex {
        membership.committedIndex { match(of: $0) }
    }

    /// Adopts a membership: new replicas are probed from `next`, and removed ones are dropped.
    mutating func follow(_ membership: Membership, next: LogIndex, window: InflightWindow) {
        var replicas: [Progress] = []
        for id in membership.members {
            var progress =
                of(id) ?? Progress(id: id, isLearner: false, next: next, window: window)
            progress.isLearner = !membership.isVoter(id)
            replicas.append(progress)
        }
        self.replicas = replicas
    }
}
