import KafkaMessages
import KafkaProtocol
import Platform

/// The offsets in deleted topics, as the records of ``KeptOffsetChange`` define them.
struct KeptOffsetTable {
    /// Its topics are named by ``name(of:)``.
    private(set) var table = OffsetTable()
    private(set) var statuses: [KafkaUUID: KeptOffsetChange.Status] = [:]

    static func name(of id: KafkaUUID) -> String { "\(id.high).\(id.low)" }

    /// `live` has the offsets that clients can see.
    mutating func replay(_ change: KeptOffsetChange, live: inout OffsetTable) {
        let (group, id, own) = (change.group, change.topicID, Self.name(of: change.topicID))
        switch change.action {
        case .keep(let name, let act):
            noteKept(id, under: act)
            table.merge(live.extract(name, of: group) { $0.belongs(to: id) }, into: own, of: group)
        case .restore(let name):
            // The offsets of a topic that had the name meanwhile are later in the log, and would
            // override these.
            _ = live.extract(name, of: group) { !$0.belongs(to: id) }
            live.merge(table.extract(own, of: group) { _ in true }, into: name, of: group)
        case .offset(let partition, let entry, let act):
            noteKept(id, under: act)
            table.commit(entry, at: .init(group: group, topic: own, partition: partition))
        case .status(let status):
            // The topic may have been deleted again while this record was in flight.
            guard status.act >= statuses[id]?.act ?? .min else { return }
            statuses[id] = status.stage == .ended ? nil : status
            guard status.stage == .lost || status.stage == .ended else { return }
            for group in groups(in: id) { _ = table.extract(own, of: group) { _ in true } }
        }
    }

    private mutating func noteKept(_ id: KafkaUUID, under act: Int64) {
        if act > statuses[id]?.act ?? .min { statuses[id] = .init(act: act, stage: .kept) }
    }

    /// - Returns: Whether the transaction had offsets here.
    mutating func end(_ marker: TransactionMarker) -> Bool { !table.end(marker).isEmpty }

    /// Sorted.
    func groups(in id: KafkaUUID) -> [String] {
        let name = Self.name(of: id)
        return table.groups.filter { $1[name] != nil }.keys.sorted()
    }

    func slots(of group: String, in id: KafkaUUID) -> [Int32: OffsetTable.Slot] {
        table.groups[group]?[Self.name(of: id)] ?? [:]
    }
}

extension KeptOffsetChange.Action {
    /// Replaces the offset in `slot`, whichever of its transactions commits.
    static func replacing(
        _ slot: OffsetTable.Slot,
        of partition: Int32,
        with offset: CommittedOffset,
        act: Int64
    ) -> Self {
        let last = slot.entries.map(\.position).max() ?? 0
        let entry = OffsetTable.Entry(offset: offset, position: Offset(last.rawValue &+ 1))
        return .offset(partition: partition, entry, act: act)
    }
}
