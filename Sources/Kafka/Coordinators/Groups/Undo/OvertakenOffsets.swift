import ClusterMetadata
import KafkaMessages
import Platform

/// The offsets that groups had when an act moved a log start past them; they change only by replay.
///
/// A negative offset stands for a group that had none, and so began wherever the start was by then.
final class OvertakenOffsets {
    typealias Offsets = [PartitionID: CommittedOffset]

    static let absent = CommittedOffset(
        offset: -1,
        leaderEpoch: -1,
        metadata: "",
        commitTimestamp: 0
    )

    private unowned let context: GroupContext
    /// By group and act; no level is empty.
    private var groups: [String: [Int64: Offsets]] = [:]
    private(set) var closures: [Int64: OvertakenChange.Closure] = [:]
    /// By act, the estimated memory of its offsets.
    private var sizes: [Int64: Int] = [:]
    private var offsetCount = 0
    private let charge: MemoryCharge

    init(_ context: GroupContext) {
        self.context = context
        charge = MemoryCharge(to: context.settings.savedShare)
    }

    var byteCount: Int { charge.bytes }

    var recordCount: Int { offsetCount + closures.count }

    /// The closures are written with the empty group.
    var snapshotKeys: [String] { groups.keys + (closures.isEmpty ? [] : [""]) }

    /// The lowest offsets that these acts have saved for the group.
    func offsets(of group: String, for acts: [Int64]) -> Offsets {
        guard let saved = groups[group] else { return [:] }
        return acts.reduce(into: [:]) { all, act in
            all.merge(saved[act] ?? [:]) { $1.offset < $0.offset ? $1 : $0 }
        }
    }

    // MARK: The log

    func replay(_ change: OvertakenChange) {
        let (group, act) = (change.group, change.act)
        switch change.action {
        case .save(let partition, let offset):
            guard takes(offset, of: group, in: partition, for: act) else { return }
            let old = groups[group, default: [:]][act, default: [:]].updateValue(
                offset,
                forKey: partition
            )
            if let old { count(old, of: group, for: act, times: -1) }
            count(offset, of: group, for: act, times: 1)
        case .forget: forget(group, for: act)
        case .close(let closure):
            closures[act] = closure == .ended ? nil : closure
            guard sizes[act] != nil else { return }
            for group in Array(groups.keys) { forget(group, for: act) }
        }
    }

    private func takes(
        _ offset: CommittedOffset,
        of group: String,
        in partition: PartitionID,
        for act: Int64
    ) -> Bool {
        closures[act] == nil && offset.offset < groups[group]?[act]?[partition]?.offset ?? .max
    }

    private func forget(_ group: String, for act: Int64) {
        guard let offsets = groups[group]?.removeValue(forKey: act) else { return }
        if groups[group]?.isEmpty == true { groups[group] = nil }
        for offset in offsets.values { count(offset, of: group, for: act, times: -1) }
        precondition(
            groups.isEmpty == (offsetCount == 0),
            "the saved offsets of \(groups.count) groups are counted as \(offsetCount)"
        )
    }

    private func count(_ offset: CommittedOffset, of group: String, for act: Int64, times: Int) {
        let bytes = times * (160 + group.utf8.count + offset.metadata.utf8.count)
        offsetCount += times
        charge.bytes += bytes
        sizes[act, default: 0] += bytes
        if sizes[act] == 0 { sizes[act] = nil }
    }

    func records(of group: String) -> [CoordinatorRecord] {
        var records: [CoordinatorRecord] = []
        if group.isEmpty {
            records = closures.sorted { $0.key < $1.key }.map {
                OvertakenChange.record(.close($1), for: $0)
            }
        }
        for (act, offsets) in (groups[group] ?? [:]).sorted(by: { $0.key < $1.key }) {
            records += offsets.sorted { $0.key < $1.key }.map {
                OvertakenChange.record(.save($0, $1), of: group, for: act)
            }
        }
        return records
    }

    // MARK: Decisions

    /// No record if it would change nothing.
    func save(
        _ offset: CommittedOffset,
        of group: String,
        in partition: PartitionID,
        for act: Int64
    ) -> [CoordinatorRecord] {
        guard takes(offset, of: group, in: partition, for: act) else { return [] }
        return [OvertakenChange.record(.save(partition, offset), of: group, for: act)]
    }

    /// The records that precede a group's first commits in partitions that may hide records.
    ///
    /// The latest act takes them, because it is undone with every earlier one.
    func records(
        beforeFirstCommitsOf group: String,
        in partitions: [PartitionID]
    ) -> [CoordinatorRecord] {
        guard !partitions.isEmpty, case let image = context.image(), image.featureLevel >= .level5
        else { return [] }
        return partitions.flatMap { partition -> [CoordinatorRecord] in
            let act = image.undo.acts(of: partition.topic).last { $0.movesStart && !$0.isPurging }
            return act.map { save(Self.absent, of: group, in: partition, for: $0.id) } ?? []
        }
    }

    func tombstones(of group: String, for acts: [Int64]) -> [CoordinatorRecord] {
        acts.filter { groups[group]?[$0] != nil }.map {
            OvertakenChange.record(.forget, of: group, for: $0)
        }
    }

    /// The records that drop what was saved for acts that are final or undone.
    var finalRecords: [CoordinatorRecord] {
        let undo = context.image().undo
        return Set(sizes.keys).union(closures.keys).filter(undo.isFinal).sorted()
            .map { OvertakenChange.record(.close(.ended), for: $0) }
    }

    /// Drops the offsets of the oldest acts until they free `bytes`, and subtracts what they free.
    func lossRecords(freeing bytes: inout Int) -> [CoordinatorRecord] {
        let undo = context.image().undo
        var records: [CoordinatorRecord] = []
        // Once an undo has begun, no plan could report the loss.
        for (act, size) in sizes.sorted(by: { $0.key < $1.key })
        where bytes > 0 && undo[act]?.isUndoing != true {
            bytes -= size
            records.append(OvertakenChange.record(.close(.lost), for: act))
        }
        return records
    }
}
