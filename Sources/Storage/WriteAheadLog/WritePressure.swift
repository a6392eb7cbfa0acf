/// The conditions that limit writes, from none to a full disk; ``admission(of:)`` decides on a
/// write.
///
/// The WAL, a loop's memory and a replica's flushes each report a level. A write gets the strictest
/// admission of the levels that apply to it.
///
/// | level | produce | internal record | replication | replay | metadata |
/// |---|---|---|---|---|---|
/// | normal, flushFailing | accept | accept | accept | accept | accept |
/// | cacheFull | accept | accept | accept | wait | accept |
/// | walNearLimit | pace | accept | accept | accept | accept |
/// | walAtLimit | wait | accept | accept | accept | accept |
/// | memoryFull | wait | accept | wait | wait | accept |
/// | walOverLimit | wait | wait | wait | accept | accept |
/// | segmentDiskFull | refuse | accept | wait | accept | accept |
/// | flushBlocked | refuse | accept | wait | accept | wait |
/// | diskLow | refuse | refuse | buffer | accept | accept |
/// | diskFull | refuse | refuse | buffer | accept | refuse |
///
/// Produces are limited before replication is, and no level needs a further entry to end, so nodes
/// cannot deadlock.
package enum WritePressure: Comparable, CaseIterable, Sendable {
    case normal
    /// The replica's applied entries cannot be made durable outside the WAL for now.
    case flushFailing
    /// The loop's cache holds more unflushed batches than its budget.
    case cacheFull
    /// Over two thirds of the WAL are in use.
    case walNearLimit
    /// The WAL has reached its size limit.
    case walAtLimit
    /// The node's memory is full of batches that are not in segments.
    case memoryFull
    /// Writes that do not wait at the limit have taken the WAL a quarter over it.
    case walOverLimit
    /// The disk has no space for segments.
    case segmentDiskFull
    /// Like `flushFailing`, and the replica holds a whole flush in memory.
    case flushBlocked
    /// Only the reserve is left on the WAL's disk, or would be once it took the cached entries.
    case diskLow
    /// The WAL cannot write until its disk has space.
    case diskFull

    package func admission(of kind: WriteKind) -> WriteAdmission {
        switch (kind, self) {
        case (.produce, .walNearLimit): .pace
        case (.produce, .walAtLimit), (.produce, .memoryFull), (.produce, .walOverLimit): .wait
        case (.produce, _): self >= .segmentDiskFull ? .refuse : .accept
        case (.internalRecord, .walOverLimit): .wait
        case (.internalRecord, _): self >= .diskLow ? .refuse : .accept
        case (.replication, .diskLow), (.replication, .diskFull): .buffer
        case (.replication, _): self >= .memoryFull ? .wait : .accept
        case (.replay, .cacheFull), (.replay, .memoryFull): .wait
        case (.metadata, .flushBlocked): .wait
        case (.metadata, .diskFull): .refuse
        case (.replay, _), (.metadata, _): .accept
        }
    }
}

/// The columns of ``WritePressure``'s table.
package enum WriteKind: CaseIterable, Sendable {
    /// A client's batch, or a proposal of a program that embeds the library.
    case produce
    /// The broker's own records, such as committed offsets; they are few.
    case internalRecord
    /// A leader's entries on a follower.
    case replication
    /// Entries that recovery left in the WAL, as they are loaded into memory.
    case replay
    /// The metadata's entries. They may use the disk's reserve, since deleting a topic frees space.
    case metadata
}

/// The decision on a write, from the most lenient to the strictest.
package enum WriteAdmission: Comparable, Sendable {
    case accept
    /// Accepted after a short delay.
    case pace
    /// Kept in memory up to a bound, and written once the disk has space.
    case buffer
    /// Not accepted until the level falls, which it does by itself.
    case wait
    /// Fails with a storage error.
    case refuse
}

/// A resource that can limit writes.
package protocol WritePressureSource {
    var pressure: WritePressure { get }
}

extension GroupCommitWAL: WritePressureSource {
    /// The level of the WAL and its disk; takes no lock.
    ///
    /// A poisoned WAL reports `normal`: its writes fail, and waiting would not help.
    package var pressure: WritePressure {
        switch state {
        case .poisoned: return .normal
        case .full: return .diskFull
        case .short: return .diskLow
        case .writing, .closed:
            if journals.isShortOfSpace { return .diskLow }
            let excess = inventory.excessBytes
            if excess > 0 { return excess > totalBytes / 4 ? .walOverLimit : .walAtLimit }
            return liveBytes > totalBytes - totalBytes / 3 ? .walNearLimit : .normal
        }
    }
}
