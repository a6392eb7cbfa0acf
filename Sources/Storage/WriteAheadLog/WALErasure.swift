/// The progress of removing old bytes from the log's files; see ``GroupCommitWAL/beginErasure()``.
package enum WALErasure: Equatable, Sendable {
    /// A file without old bytes is being made, which needs free space.
    case preparing
    /// The log's owner still needs records in the old files.
    case releasing
    /// The old files are being overwritten with zeros.
    case zeroing
    /// A cache journal still has entries that are not flushed.
    case releasingJournals
    case done
}
