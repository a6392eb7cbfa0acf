import KafkaProtocol
import Platform

/// A part of a segment that is not what was written, or cannot be read back.
package struct SegmentDamage: Error, Equatable, Sendable, CustomStringConvertible {
    /// The segment's log file.
    package let path: String
    /// A read reports those from the first it could not return to the segment's end.
    package let offsets: Range<Offset>
    /// Where the first of them begins in the file.
    package let position: Int
    package let reason: String

    package init(path: String, offsets: Range<Offset>, position: Int, reason: String) {
        self.path = path
        self.offsets = offsets
        self.position = position
        self.reason = reason
    }

    package var description: String {
        "\(path): offsets \(offsets.lowerBound) to \(offsets.upperBound - 1) cannot be read: "
            + "\(reason), at byte \(position)"
    }

    static let readError = "an input/output error"

    /// The device refused a read, which it may not do again.
    package var isReadError: Bool { reason == Self.readError }

    /// Whether an error concerns the file itself, and not the process or the machine.
    static func isDamage(_ error: FileError) -> Bool {
        error.reason == .notFound || error.reason == .inputOutput
    }
}

/// A checkpoint or a snapshot that is not what it was written as.
package struct LogDamage: Error, CustomStringConvertible {
    package let path: String
    package let failure: String
    /// Nothing is damaged: a later release wrote the file.
    package var isLaterVersion = false

    package var description: String { "\(path): \(failure)" }
}
