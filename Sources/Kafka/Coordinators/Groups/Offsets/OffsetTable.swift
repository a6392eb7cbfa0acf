import KafkaMessages
import KafkaProtocol
import Platform

/// The committed offsets of a shard's groups, and those that open transactions would commit.
///
/// Of two commits to one partition the one whose record is later in the log wins, whenever the
/// marker of a transaction follows.
struct OffsetTable {
    struct Key: Hashable {
        let group: String
        let topic: String
        let partition: Int32
    }

    struct Entry: Equatable {
        let offset: CommittedOffset
        /// The log offset of the record that committed it.
        let position: Offset

        /// Also true if its topic's id is not known.
        func belongs(to id: KafkaUUID) -> Bool { offset.topicID == id || offset.topicID == .zero }
    }

    /// A group's offsets for one partition; never empty.
    struct Slot: Equatable {
        var committed: Entry?
        /// By producer id.
        var pending: [Int64: Entry] = [:]

        var entries: [Entry] { (committed.map { [$0] } ?? []) + pending.values }
    }

    /// By group, topic and partition; no level is empty.
    private(set) var groups: [String: [String: [Int32: Slot]]] = [:]
    /// Per producer id, where it has pending offsets.
    private var transactions: [Int64: Set<Key>] = [:]
    /// By group and topic, the partitions that have pending offsets; no level is empty.
    private(set) var unstable: [String: [String: Set<Int32>]] = [:]
    private(set) var slotCount = 0
    /// An estimate of the memory that the slots take.
    private(set) var byteCount = 0

    /// Short metadata is part of the flat rate, so that a change of its length is never growth.
    static func byteCount(of offset: CommittedOffset, in topic: String) -> Int {
        256 + topic.utf8.count + max(0, offset.metadata.utf8.count - 64)
    }

    subscript(key: Key) -> Slot? { groups[key.group]?[key.topic]?[key.partition] }

    /// `nil` also if the offset is in another topic of that name.
    func committedOffset(of group: String, at key: PositionAct.PartitionKey) -> CommittedOffset? {
        self[Key(group: group, topic: key.topic, partition: key.id.index)]?.committed
            .flatMap { $0.belongs(to: key.id.topic) ? $0.offset : nil }
    }

    /// A group's slots, sorted by topic and partition.
    func slots(of group: String) -> [(key: Key, slot: Slot)] {
        (groups[group] ?? [:]).sorted { $0.key < $1.key }.flatMap { topic, partitions in
            partitions.sorted { $0.key < $1.key }.map {
                (Key(group: group, topic: topic, partition: $0.key), $0.value)
            }
        }
    }

    func count(of group: String) -> Int { groups[group]?.values.reduce(0) { $0 + $1.count } ?? 0 }

    mutating func commit(_ entry: Entry, at key: Key) {
        update(key) { $0.commit(entry) }
    }

    mutating func stage(_ entry: Entry, at key: Key, by producerID: Int64) {
        transactions[producerID, default: []].insert(key)
        update(key) { $0.pending[producerID] = entry }
    }

    /// Removes the pending offsets too, as in Kafka.
    mutating func remove(_ key: Key) {
        guard let slot = self[key] else { return }
        for producerID in slot.pending.keys {
            transactions[producerID]?.remove(key)
            if transactions[producerID]?.isEmpty == true { transactions[producerID] = nil }
        }
        update(key) { $0 = Slot() }
    }

    /// Takes some of a group's entries in a topic out, by partition.
    mutating func extract(
        _ topic: String,
        of group: String,
        where isTaken: (Entry) -> Bool
    ) -> [Int32: Slot] {
        var taken: [Int32: Slot] = [:]
        for (partition, slot) in groups[group]?[topic] ?? [:]
        where slot.entries.contains(where: isTaken) {
            func part(_ isWanted: Bool) -> Slot {
                Slot(
                    committed: slot.committed.flatMap { isTaken($0) == isWanted ? $0 : nil },
                    pending: slot.pending.filter { isTaken($1) == isWanted }
                )
            }
            taken[partition] = part(true)
            remove(Key(group: group, topic: topic, partition: partition))
            merge([partition: part(false)], into: topic, of: group)
        }
        return taken
    }

    mutating func merge(_ slots: [Int32: Slot], into topic: String, of group: String) {
        for (partition, slot) in slots {
            let key = Key(group: group, topic: topic, partition: partition)
            if let entry = slot.committed { commit(entry, at: key) }
            for (producerID, entry) in slot.pending { stage(entry, at: key, by: producerID) }
        }
    }

    /// - Returns: The groups that the transaction had offsets in.
    mutating func end(_ marker: TransactionMarker) -> Set<String> {
        let keys = transactions.removeValue(forKey: marker.producer.id) ?? []
        for key in keys {
            update(key) { slot in
                guard let entry = slot.pending.removeValue(forKey: marker.producer.id) else {
                    preconditionFailure(
                        "producer \(marker.producer.id) has no pending offset at \(key)"
                    )
                }
                #if CHRONIK_PLANT
                if PlantedMistake.inForce == .abortedOffsetsCommitted { slot.commit(entry) }
                #endif
                if marker.outcome == .commit { slot.commit(entry) }
            }
        }
        precondition(
            transactions.isEmpty == unstable.isEmpty,
            "\(transactions.count) transactions have pending offsets in \(unstable.count) groups"
        )
        return Set(keys.lazy.map(\.group))
    }

    private mutating func mark(_ key: Key, isStable: Bool) {
        guard isStable else {
            unstable[key.group, default: [:]][key.topic, default: []].insert(key.partition)
            return
        }
        unstable[key.group]?[key.topic]?.remove(key.partition)
        if unstable[key.group]?[key.topic]?.isEmpty == true {
            unstable[key.group]?[key.topic] = nil
        }
        if unstable[key.group]?.isEmpty == true { unstable[key.group] = nil }
    }

    private mutating func update(_ key: Key, _ change: (inout Slot) -> Void) {
        let old = self[key]
        var slot = old ?? Slot()
        change(&slot)
        let isKept = slot.committed != nil || !slot.pending.isEmpty
        slotCount += (isKept ? 1 : 0) - (old == nil ? 0 : 1)
        byteCount += slot.byteCount(in: key.topic) - (old?.byteCount(in: key.topic) ?? 0)
        if slot.pending.isEmpty != old?.pending.isEmpty ?? true {
            mark(key, isStable: slot.pending.isEmpty)
        }
        if isKept {
            groups[key.group, default: [:]][key.topic, default: [:]][key.partition] = slot
            return
        }
        groups[key.group]?[key.topic]?[key.partition] = nil
        if groups[key.group]?[key.topic]?.isEmpty == true { groups[key.group]?[key.topic] = nil }
        if groups[key.group]?.isEmpty == true { groups[key.group] = nil }
        precondition(
            groups.isEmpty == (slotCount == 0),
            "the offsets of \(groups.count) groups are counted as \(slotCount)"
        )
    }
}

extension OffsetTable.Slot {
    func byteCount(in topic: String) -> Int {
        let own = committed.map { OffsetTable.byteCount(of: $0.offset, in: topic) } ?? 0
        return pending.values.reduce(own) { $0 + OffsetTable.byteCount(of: $1.offset, in: topic) }
    }

    fileprivate mutating func commit(_ entry: OffsetTable.Entry) {
        if entry.position >= committed?.position ?? .min { committed = entry }
    }
}
