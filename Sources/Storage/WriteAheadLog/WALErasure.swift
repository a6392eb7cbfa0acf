/// How far the log is with removing the old bytes of its files; see
/// ``GroupCommitWAL/beginErasure()``.
package enum WALErasure: Equatable, Sendable {
    /// A file without old bytes is being made, which needs free space.
    case preparing
    /// The log's owner still needs records in the old files.
    case releasing
    /// The old files are being overwritten with zeros.
    case zeroing
    case done
}
