import KafkaProtocol
import Platform

/// The segments of a log, oldest first, each beginning where the previous one ends.
///
/// Only the owning log changes it, on the partition's loop. Workers return edits instead of lists,
/// so flushes, retention and rewrites can overlap without losing each other's changes.
struct SegmentManifest {
    enum Edit {
        /// New segments; the first may be the newest one, grown.
        case append([Segment])
        /// Replaces `old` with segments for the same offsets, which may include some of `old`.
        ///
        /// If `old` is empty, the new segments end where the log's first segment begins.
        case replace(old: [Segment], new: [Segment])
        case dropPrefix(count: Int)
        /// The entry counts of a segment whose indexes were rebuilt.
        case reindex(Segment)
    }

    private(set) var segments: [Segment]
    /// Files that the manifest no longer names, but the last checkpoint may.
    var retired: [SegmentFiles] = []
    /// Known damage of the segments, by offset.
    private(set) var damage: [SegmentDamage] = []
    /// No batch is appended to a segment that begins below this offset.
    private var sealedBefore = Offset.zero

    init(_ segments: [Segment] = []) { self.segments = segments }

    var byteCount: Int { segments.reduce(0) { $0 + $1.size } }

    var isNewestSealed: Bool { segments.last.map(isSealed) ?? false }

    func isSealed(_ segment: Segment) -> Bool { segment.baseOffset < sealedBefore }

    mutating func sealNewest() {
        if let newest = segments.last { sealedBefore = max(sealedBefore, newest.baseOffset + 1) }
    }

    /// The first segment that ends after an offset.
    func segment(reaching offset: Offset) -> Segment? {
        var (low, high) = (0, segments.count)
        while low < high {
            let middle = (low + high) / 2
            if segments[middle].nextOffset <= offset { low = middle + 1 } else { high = middle }
        }
        return low < segments.count ? segments[low] : nil
    }

    // MARK: Edits

    /// Applies an edit.
    ///
    /// - Returns: False if the affected segments are gone; then nothing has changed.
    @discardableResult
    mutating func apply(_ edit: Edit) -> Bool {
        switch edit {
        case .append(let new): segments = Self.appending(new, to: segments)
        case .replace(let old, let new):
            return old.isEmpty ? prepend(new) : replace(old, with: new)
        case .dropPrefix(let count):
            retire(Array(segments[..<count]))
            segments.removeFirst(count)
        case .reindex(let segment):
            guard let slot = slot(of: segment), segments[slot].size == segment.size else {
                return false
            }
            segments[slot].indexEntries = segment.indexEntries
            segments[slot].timeIndexEntries = segment.timeIndexEntries
        }
        return true
    }

    static func appending(_ new: [Segment], to segments: [Segment]) -> [Segment] {
        guard let first = new.first else { return segments }
        if let last = segments.last, last.files !== first.files, last.nextOffset == first.nextOffset
        {
            // The flush has only sealed this segment, which a rewrite has replaced meanwhile.
            return appending(Array(new.dropFirst()), to: segments)
        }
        let kept = segments.last?.files === first.files ? segments.dropLast() : segments[...]
        precondition(
            kept.last?.nextOffset ?? first.baseOffset == first.baseOffset,
            "segment \(first.baseOffset) does not continue the log"
        )
        return kept + new
    }

    private mutating func prepend(_ new: [Segment]) -> Bool {
        guard let last = new.last, last.nextOffset == segments.first?.baseOffset ?? last.nextOffset
        else { return false }
        segments.insert(contentsOf: new, at: 0)
        sealedBefore = max(sealedBefore, last.baseOffset + 1)
        return true
    }

    /// Replaces segments; if retention has dropped the first of `old` meanwhile, their replacements
    /// are dropped too.
    private mutating func replace(_ old: [Segment], with new: [Segment]) -> Bool {
        guard let last = old.last, let end = slot(of: last) else { return false }
        let range = max(0, end + 1 - old.count)..<end + 1
        let current = Array(segments[range])
        let stays = Dictionary(
            uniqueKeysWithValues: current.map { (ObjectIdentifier($0.files), $0) }
        )
        let start = current[0].baseOffset
        let replacements = new.filter { $0.nextOffset > start }
            .map { stays[ObjectIdentifier($0.files)] ?? $0 }
        precondition(replacements.last?.nextOffset == segments[end].nextOffset, "a short rewrite")
        let kept = Set(replacements.map { ObjectIdentifier($0.files) })
        let dropped = Set(old.map { ObjectIdentifier($0.files) })
        retire(current.filter { !kept.contains(ObjectIdentifier($0.files)) })
        retire(
            new.filter { $0.nextOffset <= start && !dropped.contains(ObjectIdentifier($0.files)) }
        )
        segments.replaceSubrange(range, with: replacements)
        return true
    }

    private mutating func retire(_ gone: [Segment]) {
        retired += gone.map(\.files)
        guard !damage.isEmpty else { return }
        let paths = Set(gone.map(\.files.logPath))
        damage.removeAll { paths.contains($0.path) }
    }

    private func slot(of segment: Segment) -> Int? {
        segments.lastIndex { $0.files === segment.files }
    }

    // MARK: Damage

    /// The segment that has the damage; `nil` if it was dropped or replaced since it was read.
    func segment(of found: SegmentDamage) -> Segment? {
        segment(reaching: found.offsets.lowerBound).flatMap {
            $0.files.logPath == found.path ? $0 : nil
        }
    }

    /// Records damage.
    ///
    /// - Returns: Whether the damage is new and in a current segment.
    mutating func record(_ found: SegmentDamage) -> Bool {
        guard let segment = segment(of: found) else { return false }
        let known = damage.filter { $0.path == found.path }
        guard !known.contains(where: { $0.offsets.contains(found.offsets.lowerBound) }) else {
            return false
        }
        let others = known.filter { !found.offsets.contains($0.offsets.lowerBound) }
        setDamage(others + [found], of: segment)
        return true
    }

    mutating func setDamage(_ found: [SegmentDamage], of segment: Segment) {
        guard let slot = slot(of: segment) else { return }
        let path = segment.files.logPath
        damage = (damage.filter { $0.path != path } + found).sorted {
            $0.offsets.lowerBound < $1.offsets.lowerBound
        }
        if !found.isEmpty, slot == segments.count - 1 { sealNewest() }
    }
}
