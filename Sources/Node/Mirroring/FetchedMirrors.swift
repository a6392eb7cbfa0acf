import KafkaProtocol

/// The mirrors of one fetch session; a fetch examines only the active ones.
///
/// | a mirror becomes | when |
/// |---|---|
/// | idle | a response leaves it out as unchanged, and it ``PartitionMirror/isSettled`` |
/// | active | it is added, a response includes it, or a local change affects it |
///
/// A response that leaves out an idle mirror would change only its timestamps, so all idle mirrors
/// share one ``SessionContact``. Confined to the fetcher's loop.
struct FetchedMirrors {
    let contact = SessionContact()
    private var members: [TopicPartition: PartitionMirror] = [:]
    private var activeMembers: [TopicPartition: PartitionMirror] = [:]
    /// The partitions removed since the last request.
    private var removed: Set<TopicPartition> = []

    var isEmpty: Bool { members.isEmpty }

    subscript(id: TopicPartition) -> PartitionMirror? { members[id] }

    /// The active mirrors, sorted by partition.
    var active: [PartitionMirror] { activeMembers.values.sorted { $0.id < $1.id } }

    mutating func add(_ mirror: PartitionMirror) {
        removed.remove(mirror.id)
        (members[mirror.id], activeMembers[mirror.id]) = (mirror, mirror)
    }

    mutating func remove(_ id: TopicPartition) {
        members.removeValue(forKey: id)?.source.leaveIdle()
        activeMembers[id] = nil
        removed.insert(id)
    }

    mutating func activate(_ id: TopicPartition) {
        guard let mirror = members[id] else { return }
        mirror.source.leaveIdle()
        activeMembers[id] = mirror
    }

    mutating func activateAll() {
        for mirror in members.values { mirror.source.leaveIdle() }
        activeMembers = members
    }

    /// Marks mirrors that the last response left out as idle; ``contact`` has that response's time.
    mutating func makeIdle(_ mirrors: [PartitionMirror]) {
        guard !mirrors.isEmpty else { return }
        for mirror in mirrors where activeMembers[mirror.id] === mirror {
            mirror.source.becomeIdle(sharing: contact)
        }
        // Builds a new dictionary, since iterating one takes time proportional to its capacity.
        activeMembers = activeMembers.filter { !$0.value.source.isIdle }
    }

    /// Returns the changes that the session needs for its next request.
    mutating func takeChanges() -> (positions: [SourcePosition], removed: [TopicPartition]) {
        var positions: [SourcePosition] = []
        for mirror in active {
            if let position = mirror.position {
                positions.append(position)
            } else {
                removed.insert(mirror.id)
            }
        }
        defer { removed = [] }
        return (positions, removed.sorted())
    }
}
