/// The progress of every replica of the membership, sorted by id.
struct ProgressTable {
    private(set) var replicas: [Progress] = []

    func place(of id: ReplicaID) -> Int? {
        for place in replicas.indices where replicas[place].id >= id {
            return replicas[place].id == id ? place : nil
        }
        return nil
    }

    subscript(place: Int) -> Progress {
        _read { yield replicas[place] }
        _modify { yield &replicas[place] }
    }

    func of(_ id: ReplicaID) -> Progress? { place(of: id).map { replicas[$0] } }

    func match(of id: ReplicaID) -> LogIndex? { place(of: id).map { replicas[$0].match } }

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
