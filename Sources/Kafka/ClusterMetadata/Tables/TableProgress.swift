import Bytes
import KafkaProtocol
import Platform

/// A committed version of a table, which identifies its Iceberg metadata file.
package struct TableVersion: Sendable, Equatable, BinaryCodable {
    package let number: Int64
    /// Random; it is in the names of the version's files, and is the id of its snapshot.
    package let attempt: Int64
    /// The CRC-32C of the metadata file.
    package let checksum: UInt32
    package let time: ClusterTime

    package init(number: Int64, attempt: Int64, checksum: UInt32, time: ClusterTime) {
        (self.number, self.attempt, self.checksum, self.time) = (number, attempt, checksum, time)
    }

    package static let layout = Layout(Self.init, \.number, \.attempt, \.checksum, \.time)
}

/// How far a table has read one partition.
package struct TablePosition: Sendable, Equatable, BinaryCodable {
    /// The lowest offset that the table accounts for: the log start when the table began.
    package var first: Offset
    package var next: Offset
    /// The leader epoch of the record before ``next``, if it is known.
    package var epoch: LeaderEpoch
    /// Compaction below this offset preceded the table, or is recorded as a gap.
    package var compactedEnd: Offset

    package init(first: Offset, next: Offset, epoch: LeaderEpoch, compactedEnd: Offset) {
        (self.first, self.next, self.epoch, self.compactedEnd) = (first, next, epoch, compactedEnd)
    }

    /// The position in a partition that was added after the table began.
    package static let zero = Self(first: 0, next: 0, epoch: .none, compactedEnd: 0)

    package static let layout = Layout(Self.init, \.first, \.next, \.epoch, \.compactedEnd)
}

/// Offsets at which a table differs from its topic.
package struct TableGap: Sendable, Equatable, BinaryCodable {
    /// The raw values are stored.
    package enum Cause: UInt8, Sendable, BinaryCodable {
        /// The records were deleted before they were read; if they return, they are read.
        case deleted = 1
        /// Compaction may have removed records before they were read.
        case compacted = 2
        /// The log has lost records that the table has, and may use their offsets again.
        case diverged = 3
    }

    package let partition: Int32
    package var start: Offset
    /// Exclusive.
    package var end: Offset
    package let cause: Cause
    package var time: ClusterTime

    package init(partition: Int32, start: Offset, end: Offset, cause: Cause, time: ClusterTime) {
        (self.partition, self.start, self.end) = (partition, start, end)
        (self.cause, self.time) = (cause, time)
    }

    package static let layout = Layout(Self.init, \.partition, \.start, \.end, \.cause, \.time)
}

/// The contents of a table's current version.
package struct TableTotals: Sendable, Equatable, BinaryCodable {
    package var rows: Int64
    /// The rows with a `kafka_error`.
    package var errorRows: Int64
    package var files: Int64
    package var bytes: Int64

    package init(rows: Int64 = 0, errorRows: Int64 = 0, files: Int64 = 0, bytes: Int64 = 0) {
        (self.rows, self.errorRows, self.files, self.bytes) = (rows, errorRows, files, bytes)
    }

    package static let layout = Layout(Self.init, \.rows, \.errorRows, \.files, \.bytes)
}

/// What a table's writer commits: the Iceberg version together with the offsets that it contains.
package struct TableProgress: Sendable, Equatable, BinaryCodable {
    package static let maxGaps = 1_000

    /// Rises by one with each commit, also one that only moves positions; it fences old writers.
    package var revision: Int64 = 0
    /// `nil` until the first version is committed.
    package var head: TableVersion?
    /// A few recent heads, oldest first; they show which version readers may still be using.
    package var earlierHeads: [TableVersion] = []
    /// The URL of the table's folder, as the head has it.
    package var location = ""
    /// When ``location`` last changed, because the directory or the bucket had moved.
    package var movedAt: ClusterTime?
    /// When versions beyond the head were last found: after a restore or a recovery, or because the
    /// cluster is an old copy.
    package var rolledBackAt: ClusterTime?
    /// By partition; one that is missing is at ``TablePosition/zero``.
    package var positions: [TablePosition]
    /// Oldest first.
    package var gaps: [TableGap] = []
    /// The number of gaps that were dropped from the list at its limit.
    package var omittedGaps: Int64 = 0
    package var totals = TableTotals()

    package init(positions: [TablePosition]) { self.positions = positions }

    package subscript(partition: Int32) -> TablePosition {
        get { positions.indices.contains(Int(partition)) ? positions[Int(partition)] : .zero }
        set {
            while positions.count <= Int(partition) { positions.append(.zero) }
            positions[Int(partition)] = newValue
        }
    }

    package static let layout = Layout(Self.init(positions:), \.positions)
        .then(\.revision)
        .then(\.head)
        .then(\.earlierHeads)
        .then(\.location)
        .then(\.movedAt)
        .then(\.rolledBackAt)
        .then(\.gaps)
        .then(\.omittedGaps)
        .then(\.totals)
}
