import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// The acts on the positions of a shard's groups; they change only by replay.
///
/// An act's record precedes the change in the same write. It names partitions, and replay copies
/// their offsets, so the act is exact even while earlier commits are in flight.
final class PositionActs {
    static let maxPerGroup = 32
    /// The size limit of a group's acts other than its latest.
    private static let maxBytesPerGroup = 16 << 20
    /// This many of the latest acts are kept however little they moved the group.
    private static let protectedActs = 4

    private unowned let context: GroupContext
    /// Oldest first; no list is empty.
    private(set) var groups: [String: [PositionAct]] = [:]
    /// One per position, so that large acts make the rewriting of the log rarer.
    private(set) var recordCount = 0
    /// Never below the log's end, so that the number of an act that has left the log is not reused.
    private var lastNumber: Int64 = 0
    private let charge: MemoryCharge

    init(_ context: GroupContext) {
        self.context = context
        charge = MemoryCharge(to: context.settings.savedShare)
    }

    var byteCount: Int { charge.bytes }

    subscript(group: String) -> [PositionAct] { groups[group] ?? [] }

    // MARK: The log

    func noteReplay(of offset: Offset) { lastNumber = max(lastNumber, offset.rawValue) }

    func replay(
        _ part: PositionAct?,
        number: Int64,
        of group: String,
        offsets: OffsetTable
    ) {
        lastNumber = max(lastNumber, number)
        var acts = self[group]
        let old = acts.firstIndex { $0.number == number }.map { acts.remove(at: $0) }
        if let act = part?.adding(to: old, offsets: offsets) {
            acts.insert(act, at: acts.firstIndex { $0.number > number } ?? acts.count)
            charge.bytes += act.byteCount
            recordCount += act.positions.count
        }
        charge.bytes -= old?.byteCount ?? 0
        recordCount -= old?.positions.count ?? 0
        groups[group] = acts.isEmpty ? nil : acts
        precondition(
            !groups.isEmpty || (recordCount == 0 && byteCount == 0),
            "no act is left, but \(recordCount) positions and \(byteCount) bytes are counted"
        )
    }

    // MARK: Decisions

    /// An act without positions; `nil` while undo is off.
    func begin(
        _ kind: PositionAct.Kind,
        of group: String,
        isShareGroup: Bool = false,
        by requester: Requester?,
        number: Int64? = nil
    ) -> PositionAct? {
        guard let requester, UndoPolicy(context.image()).retention > 0 else { return nil }
        if number == nil { lastNumber = min(lastNumber, .max - 1) + 1 }
        return PositionAct(
            group: group,
            number: number ?? lastNumber,
            kind: kind,
            isOfShareGroup: isShareGroup,
            principal: requester.principal,
            time: context.clusterTime()
        )
    }

    /// The records that save a new act, and end those `replaced` and those beyond the group's limits.
    func save(_ act: PositionAct, replacing replaced: [Int64] = []) -> [CoordinatorRecord] {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .positionsNotSaved {
            var act = act
            act.positions = act.positions.mapValues { _ in .absent }
            return act.records
        }
        #endif
        guard !act.positions.isEmpty else { return [] }
        var ended = replaced
        var others = self[act.group].filter { !replaced.contains($0.number) }
        var bytes = others.reduce(0) { $0 + $1.byteCount }
        while others.count >= Self.maxPerGroup || bytes > Self.maxBytesPerGroup {
            // Short-lived consumers look like resets, but move less: they must not displace one.
            let candidates = others.indices.dropLast(Self.protectedActs)
            let index = candidates.min { others[$0].distance < others[$1].distance } ?? 0
            bytes -= others[index].byteCount
            if ![.reset, .commits].contains(others[index].kind) {
                context.settings.droppedPositions.note(at: act.time)
            }
            ended.append(others.remove(at: index).number)
        }
        return act.records + ended.map { PositionAct.tombstone($0, of: act.group) }
    }

    /// The group's acts whose time is not over.
    func unexpired(of group: String) -> [PositionAct] {
        guard let acts = groups[group], case let retention = UndoPolicy(context.image()).retention,
            retention > 0
        else { return [] }
        guard context.mayExpire(retention) else { return acts }
        let now = context.clusterTime()
        return acts.filter { $0.time > now - retention }
    }

    var expiredTombstones: [CoordinatorRecord] {
        groups.keys.sorted().flatMap { group in
            let kept = unexpired(of: group).map(\.number)
            return self[group].filter { !kept.contains($0.number) }.map(\.tombstone)
        }
    }

    /// Ends the oldest acts until they free `bytes`, and subtracts what they free.
    func tombstones(freeing bytes: inout Int) -> [CoordinatorRecord] {
        var records: [CoordinatorRecord] = []
        for act in groups.values.joined().sorted(by: { $0.number < $1.number }) {
            guard bytes > 0 else { break }
            bytes -= act.byteCount
            records.append(act.tombstone)
        }
        return records
    }

    // MARK: Share groups

    /// The size limit of an act's delivery states; beyond it only start offsets are saved.
    private static let maxProgressBytes = 4 << 20

    /// The partitions whose delivery state must be saved before it changes, sorted.
    func awaitedPartitions(of group: String) -> [PartitionID] {
        let awaited = self[group].lazy.flatMap(\.positions).filter { $0.value == .awaited }
        return Set(awaited.map(\.key.id)).sorted()
    }

    /// The records that give the group's acts the states that they await.
    func save(_ states: [PartitionID: SavedDelivery?], of group: String) -> [CoordinatorRecord] {
        self[group].flatMap { act -> [CoordinatorRecord] in
            var (part, bytes) = (act, act.byteCount)
            part.positions = [:]
            for (partition, position) in act.sortedPositions where position == .awaited {
                guard let reported = states[partition.id] else { continue }
                guard var state = reported else {
                    part.positions[partition] = .absent
                    continue
                }
                if bytes + (state.progress?.count ?? 0) > Self.maxProgressBytes {
                    state = SavedDelivery(start: state.start, progress: nil)
                }
                bytes += state.progress?.count ?? 0
                part.positions[partition] = .delivery(state)
            }
            return part.positions.isEmpty ? [] : part.records
        }
    }
}
