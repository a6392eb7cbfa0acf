import Platform

/// How bytes reach a segment's file.
package enum SegmentWriteMode: String, Sendable, CaseIterable {
    /// Appended with `O_DIRECT`, from an aligned copy.
    case unbuffered
    /// Appended through the page cache, straight from the batches' memory; used only by direct
    /// writes.
    case buffered
    /// With `O_DIRECT`, over the file of a segment that retention has dropped.
    case reuse
}

/// The settings of a node's ``SegmentDisk``; only tests and the simulator change more than the
/// mode.
package struct SegmentWriteSettings: Sendable {
    /// `nil`: chosen by measurement.
    package var mode: SegmentWriteMode?
    /// The number of consecutive direct writes that are measured in one mode.
    package var trialWrites = 32
    /// Files are freed in steps of this size; a smaller one is reused only if the mode says so.
    package var stepBytes = 8 << 20
    /// The limit on all spare files, plus the reused files that are not sealed yet.
    package var mostSpareBytes = 8 << 30
    /// How long the bytes of a dropped segment may stay in such a file.
    package var spareLifetime = Nanoseconds.seconds(600)

    package init(mode: SegmentWriteMode? = nil) { self.mode = mode }
}
