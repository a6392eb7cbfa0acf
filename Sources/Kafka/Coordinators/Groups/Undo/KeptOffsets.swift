import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// The offsets in deleted topics that are kept for undo, hidden from clients; they change only by
/// replay.
///
/// They outlive their groups, and transaction markers still settle the pending ones. A write that
/// removes or overwrites offsets begins with ``keepRecords(of:in:)``, so no write depends on the
/// coordinator having seen the deletion in time.
final class KeptOffsets {
    typealias Status = KeptOffsetChange.Status

    /// Milliseconds for which a return is remembered: a leader whose metadata lags behind the undo
    /// would take the offsets away again.
    private static let returnLifetime: Milliseconds = 86_400_000

    private unowned let context: GroupContext
    private unowned let live: OffsetStore
    private var stored = KeptOffsetTable()
    private let charge: MemoryCharge

    init(_ context: GroupContext, live: OffsetStore) {
        self.context = context
        self.live = live
        charge = MemoryCharge(to: context.settings.savedShare)
    }

    private var table: OffsetTable { stored.table }
    private var statuses: [KafkaUUID: Status] { stored.statuses }

    var byteCount: Int { charge.bytes }

    var recordCount: Int { table.slotCount + statuses.count }

    /// The statuses are written with the empty group.
    var snapshotKeys: [String] { table.groups.keys + (statuses.isEmpty ? [] : [""]) }

    // MARK: The log

    func replay(_ change: KeptOffsetChange) {
        live.change(change.group) { stored.replay(change, live: &$0) }
        charge.bytes = table.byteCount
    }

    func replay(_ marker: TransactionMarker) {
        if stored.end(marker) { charge.bytes = table.byteCount }
    }

    /// Pending offsets are left out, like those of ``OffsetStore``.
    func records(of group: String) -> [CoordinatorRecord] {
        guard group.isEmpty || table.groups[group] != nil else { return [] }
        return statuses.sortedByTopic.flatMap { id, status in
            let actions: [KeptOffsetChange.Action] =
                (group.isEmpty ? [.status(status)] : [])
                + entries(of: group, in: id).map { .offset(partition: $0, $1, act: status.act) }
            return actions.map { KeptOffsetChange(group: group, topicID: id, action: $0).record }
        }
    }

    // MARK: Queries

    /// Sorted.
    func groups(in id: KafkaUUID) -> [String] { stored.groups(in: id) }

    /// Without those whose id a share group has taken, which cannot have offsets.
    func returningGroups(in id: KafkaUUID) -> [String] {
        groups(in: id).filter {
            context.names.isHeld($0, onlyBy: [.offsets, .classic, .consumer, .streams])
        }
    }

    func slots(of group: String, in id: KafkaUUID) -> [Int32: OffsetTable.Slot] {
        stored.slots(of: group, in: id)
    }

    /// The committed ones, by ascending partition.
    func entries(of group: String, in id: KafkaUUID) -> [(Int32, OffsetTable.Entry)] {
        slots(of: group, in: id).sorted { $0.key < $1.key }
            .compactMap { partition, slot in slot.committed.map { (partition, $0) } }
    }

    func hasLost(_ id: KafkaUUID) -> Bool { statuses[id]?.stage == .lost }

    // MARK: Decisions

    /// The records that move the group's offsets in kept topics here; only those under `names`, if given.
    func keepRecords(of group: String, in names: [String]? = nil) -> [CoordinatorRecord] {
        moves(of: group, in: names, context.image()).map(\.change.record)
    }

    /// Takes the offsets in kept topics from all groups.
    func keepAll(named name: String? = nil) -> [CoordinatorRecord] {
        let image = context.image()
        guard image.undo.count > 0 else { return [] }
        let groups = live.table.groups.filter { _, topics in name.map { topics[$0] != nil } ?? true
        }
        return groups.keys.sorted().flatMap { group in
            moves(of: group, in: name.map { [$0] }, image).flatMap { name, change in
                // The tombstones are for tools that follow the log.
                [change.record] + live.tombstones(of: group, inDeleted: name, id: change.topicID)
            }
        }
    }

    /// For the commits in flight, which may be in the topic: the table does not show them yet.
    func keepCommitsUnderWay(in name: String, id: KafkaUUID) -> [CoordinatorRecord] {
        guard let act = act(keeping: id, named: name, context.image()) else { return [] }
        return live.groupsWithCommitsUnderWay.map {
            KeptOffsetChange(group: $0, topicID: id, action: .keep(name: name, act: act)).record
        }
    }

    private func moves(
        of group: String,
        in names: [String]?,
        _ image: MetadataImage
    ) -> [(name: String, change: KeptOffsetChange)] {
        guard image.undo.count > 0, let topics = live.table.groups[group] else { return [] }
        return (names ?? topics.keys.sorted()).flatMap {
            name -> [(name: String, change: KeptOffsetChange)] in
            var acts: [KafkaUUID: Int64?] = [:]
            for entry in (topics[name] ?? [:]).values.lazy.flatMap(\.entries) {
                // An offset without an id is older than undo, and so than the first deletion.
                let known = entry.offset.topicID
                let id =
                    known == .zero ? KeptTopics(image).all(formerlyNamed: name).first?.id : known
                if let id, acts[id] == nil {
                    acts[id] = .some(act(keeping: id, named: name, image))
                }
            }
            return acts.compactMapValues { $0 }.sortedByTopic.map { id, act in
                (
                    name,
                    KeptOffsetChange(group: group, topicID: id, action: .keep(name: name, act: act))
                )
            }
        }
    }

    /// The deletion under which the topic's offsets must leave this name.
    private func act(keeping id: KafkaUUID, named name: String, _ image: MetadataImage) -> Int64? {
        guard let deletion = image.undo.deletion(of: id), deletion.state != .undoing(name: name)
        else {
            return nil
        }
        guard let status = statuses[id] else { return deletion.id }
        let isOutdated =
            status.act > deletion.id || status.act == deletion.id && status.stage == .returned
        return isOutdated ? nil : deletion.id
    }

    /// The records that give the groups their offsets back; a newer one in the topic stays.
    func restoreRecords(of id: KafkaUUID, act: Int64, as name: String) -> [CoordinatorRecord] {
        let now = context.clusterTime()
        var records: [CoordinatorRecord] = []
        for group in returningGroups(in: id) {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .positionsNotSaved { continue }
            #endif
            records += keepRecords(of: group, in: [name])
            records.append(
                KeptOffsetChange(group: group, topicID: id, action: .restore(name: name)).record
            )
            // These start the offsets' retention anew, and tools that follow the log can read them.
            for (partition, entry) in entries(of: group, in: id) {
                let key = OffsetTable.Key(group: group, topic: name, partition: partition)
                if let newer = live.table[key]?.committed, newer.belongs(to: id),
                    newer.position > entry.position
                {
                    continue
                }
                let record = OffsetStore.record(entry.offset.returning(to: id, at: now), at: key)
                records.append(record.keeping(position: entry.position))
            }
        }
        if records.isEmpty, statuses[id]?.act == act, statuses[id]?.stage == .returned { return [] }
        return records + [Self.record(Status(act: act, stage: .returned, time: now), of: id)]
    }

    /// The records that drop the offsets of final acts.
    var finalRecords: [CoordinatorRecord] {
        let (image, now) = (context.image(), context.clusterTime())
        return statuses.sortedByTopic.flatMap { id, status -> [CoordinatorRecord] in
            guard image.undo.isFinal(status.act) else { return [] }
            // A leader whose metadata lagged behind an undo may have moved offsets that are in use.
            if let topic = image.storedTopic(id), !returningGroups(in: id).isEmpty {
                guard let later = image.undo.deletion(of: id) else {
                    return restoreRecords(of: id, act: status.act, as: topic.name)
                }
                return [Self.record(Status(act: later.id, stage: .kept), of: id)]
            }
            if status.stage == .returned, status.time > now - Self.returnLifetime { return [] }
            return [Self.record(Status(act: status.act, stage: .ended), of: id)]
        }
    }

    /// Drops the offsets of the oldest deletions until they free `bytes`.
    func lossRecords(freeing bytes: Int) -> [CoordinatorRecord] {
        guard bytes > 0 else { return [] }
        var sizes: [String: Int] = [:]
        for (name, slots) in table.groups.values.joined() {
            sizes[name, default: 0] += slots.values.reduce(0) { $0 + $1.byteCount(in: name) }
        }
        var (records, left): ([CoordinatorRecord], Int) = ([], bytes)
        for (id, status) in statuses.sorted(by: { $0.value.act < $1.value.act }) where left > 0 {
            guard let size = sizes[KeptOffsetTable.name(of: id)] else { continue }
            left -= size
            records.append(Self.record(Status(act: status.act, stage: .lost), of: id))
        }
        return records
    }

    private static func record(_ status: Status, of id: KafkaUUID) -> CoordinatorRecord {
        KeptOffsetChange(topicID: id, action: .status(status)).record
    }
}
