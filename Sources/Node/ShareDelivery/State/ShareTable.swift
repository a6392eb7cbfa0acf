import Bytes
import KafkaProtocol
import Platform

/// A change of one share group's state in a partition; from feature level 3 on.
///
///     group as u32 length and bytes, state epoch i64, kind u8, then for 1 (start) an offset i64,
///     for 2 (delete) nothing, for 3 the ``ShareUpdate``s, for 4 a ``ShareProgress``,
///     for 5 (keep jobs) and 6 (release jobs) an offset i64
package struct ShareCommand: Sendable, Equatable {
    package enum Action: Sendable, Equatable {
        case start(at: Offset)
        case delete
        /// They ascend and do not overlap.
        case update([ShareUpdate])
        /// A start with a saved state of the command's epoch; from feature level 4 on.
        case restore(ShareProgress)
        /// Precedes the start or deletion of its epoch, and keeps the jobs of the state that this
        /// replaces; from feature level 5 on.
        case keepJobs(compactedBefore: Offset)
        /// Ends that below an offset, or with `.max` altogether, unless a later epoch has kept more.
        case releaseJobs(before: Offset)
    }

    package let group: String
    package let stateEpoch: ShareStateEpoch
    package let action: Action

    package init(group: String, stateEpoch: ShareStateEpoch, _ action: Action) {
        self.group = group
        self.stateEpoch = stateEpoch
        self.action = action
    }

    package func write(to out: inout ByteWriter) {
        Layout.longText.write(group, &out)
        out.write(stateEpoch.rawValue)
        switch action {
        case .start(let offset):
            out.write(UInt8(1))
            out.write(offset.rawValue)
        case .delete: out.write(UInt8(2))
        case .update(let updates):
            out.write(UInt8(3))
            out.write(updates)
        case .restore(let progress):
            out.write(UInt8(4))
            progress.write(to: &out)
        case .keepJobs(let offset):
            out.write(UInt8(5))
            out.write(offset.rawValue)
        case .releaseJobs(let offset):
            out.write(UInt8(6))
            out.write(offset.rawValue)
        }
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        group = try Layout.longText.read(&reader)
        stateEpoch = ShareStateEpoch(try reader.read())
        switch try reader.read(UInt8.self) {
        case 1: action = .start(at: try reader.readShareOffset())
        case 2: action = .delete
        case 3: action = .update(try reader.readShareUpdates())
        case 4: action = .restore(try ShareProgress(from: &reader))
        case 5: action = .keepJobs(compactedBefore: try reader.readShareOffset())
        case 6: action = .releaseJobs(before: Offset(try reader.read()))
        case let kind: throw .unsupportedVersion(Int16(kind))
        }
    }
}

/// The committed delivery state of all share groups in a partition.
///
///     groups: u32 count, each its name and a ``ShareProgress``, by ascending name
///     deletions: u32 count, each a name and a state epoch i64, the oldest first
///     kept jobs, only if there are any: u32 count, each a name and its ``KeptJobs``
package struct ShareTable: Sendable, Equatable {
    /// The jobs that the undo of a queue's reset or deletion would need.
    package struct KeptJobs: Sendable, Equatable, BinaryCodable {
        /// That of the group's last such act.
        package let stateEpoch: ShareStateEpoch
        package var first: Offset
        /// Compaction up to this offset removes no job that the queue had at its acts.
        package var compactionLimit: Offset

        package static let layout = Layout(
            Self.init,
            fields: Field(\.stateEpoch),
            Field(\.first, as: Int64.layout.nonNegative.typed(as: Offset.self)),
            Field(\.compactionLimit)
        )
    }

    private struct Deletion: Sendable, Equatable {
        let group: String
        let stateEpoch: ShareStateEpoch
    }

    /// A start that a deletion has overtaken is fenced only until this many more groups are
    /// deleted.
    private static let keptDeletions = 64
    private static let bytesPerGroup = 256
    /// The acts of further groups keep no jobs, and the plans of their undos report what is gone.
    private static let maxKeptJobs = 1_024
    private static let keptJobsLayout = Layout<[String: KeptJobs]>.dictionary(
        .longText,
        KeptJobs.layout
    )

    package private(set) var groups: [String: ShareProgress] = [:]
    private var deletions: [Deletion] = []
    /// By group.
    package private(set) var keptJobs: [String: KeptJobs] = [:]
    /// An estimate of the groups' memory.
    package private(set) var byteCount = 0

    package init() {}

    /// The state epoch of the group's last start or deletion.
    package func stateEpoch(of group: String) -> ShareStateEpoch? {
        groups[group]?.stateEpoch ?? deletions.last { $0.group == group }?.stateEpoch
    }

    /// A start or a deletion needs a new state epoch, and an update the current one.
    package mutating func apply(_ command: ShareCommand) {
        let group = command.group
        if case .update(let updates) = command.action {
            guard groups[group]?.stateEpoch == command.stateEpoch else { return }
            // In place: a copy would take time in proportion to the ranges.
            byteCount -= groups[group]?.ranges.byteCount ?? 0
            groups[group]?.apply(updates)
            return byteCount += groups[group]?.ranges.byteCount ?? 0
        }
        if case .releaseJobs(let offset) = command.action {
            guard var rest = keptJobs[group], rest.stateEpoch == command.stateEpoch else { return }
            rest.first = max(rest.first, offset)
            rest.compactionLimit = max(rest.compactionLimit, offset)
            return keep(offset == .max ? nil : rest, of: group)
        }
        guard command.stateEpoch > stateEpoch(of: group) ?? .min else { return }
        if case .keepJobs(let compacted) = command.action {
            guard let start = groups[group]?.start,
                keptJobs[group] != nil || keptJobs.count < Self.maxKeptJobs
            else { return }
            let first = min(start, keptJobs[group]?.first ?? .max)
            let limit = min(max(start, compacted), keptJobs[group]?.compactionLimit ?? .max)
            let jobs = KeptJobs(
                stateEpoch: command.stateEpoch,
                first: first,
                compactionLimit: limit
            )
            return keep(jobs, of: group)
        }
        deletions.removeAll { $0.group == group }
        if case .start(let offset) = command.action {
            return set(group, to: ShareProgress(stateEpoch: command.stateEpoch, start: offset))
        }
        if case .restore(let progress) = command.action { return set(group, to: progress) }
        set(group, to: nil)
        deletions = deletions.suffix(Self.keptDeletions - 1)
        deletions.append(Deletion(group: group, stateEpoch: command.stateEpoch))
    }

    private mutating func set(_ group: String, to progress: ShareProgress?) {
        func bytes(_ progress: ShareProgress?) -> Int {
            guard let progress else { return 0 }
            return Self.bytesPerGroup + group.utf8.count + progress.ranges.byteCount
        }
        byteCount += bytes(progress) - bytes(groups[group])
        groups[group] = progress
    }

    private mutating func keep(_ jobs: KeptJobs?, of group: String) {
        let bytes = Self.bytesPerGroup + group.utf8.count
        if keptJobs[group] != nil { byteCount -= bytes }
        if jobs != nil { byteCount += bytes }
        keptJobs[group] = jobs
    }

    /// Whether a group, or the undo of an act on one, may need records.
    var mayHoldRecords: Bool { !groups.isEmpty || !keptJobs.isEmpty }

    package mutating func truncate(at end: Offset) {
        for (group, jobs) in keptJobs {
            keptJobs[group]?.first = min(jobs.first, end)
            keptJobs[group]?.compactionLimit = min(jobs.compactionLimit, end)
        }
        for (group, var progress) in groups {
            progress.truncate(at: end)
            set(group, to: progress)
        }
    }

    /// `nil` if no share group has ever been here.
    package func encoded() -> ByteSlice? {
        guard mayHoldRecords || !deletions.isEmpty else { return nil }
        var out = ByteWriter(capacity: 64 + byteCount)
        out.write(UInt32(groups.count))
        for (group, progress) in groups.sorted(by: { $0.key < $1.key }) {
            Layout.longText.write(group, &out)
            progress.write(to: &out)
        }
        out.write(UInt32(deletions.count))
        for deletion in deletions {
            Layout.longText.write(deletion.group, &out)
            out.write(deletion.stateEpoch.rawValue)
        }
        if !keptJobs.isEmpty { Self.keptJobsLayout.write(keptJobs, &out) }
        return out.finishContiguous()
    }

    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        for _ in 0..<(try reader.readUInt32()) {
            let group = try Layout.longText.read(&reader)
            set(group, to: try ShareProgress(from: &reader))
        }
        for _ in 0..<(try reader.readUInt32()) {
            deletions.append(
                Deletion(
                    group: try Layout.longText.read(&reader),
                    stateEpoch: ShareStateEpoch(try reader.read())
                )
            )
        }
        if reader.remaining > 0 {
            for (group, jobs) in try Self.keptJobsLayout.read(&reader) { keep(jobs, of: group) }
        }
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }
}
