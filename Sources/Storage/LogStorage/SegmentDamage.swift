import KafkaProtocol
import Platform

/// A part of a segment that differs from what was written, or cannot be read.
package struct SegmentDamage: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Cause: Equatable, Sendable {
        /// The device returned an error, which may be transient.
        case readError
        /// The file is missing, or differs as the text describes.
        case mismatch(String)
    }

    /// The segment's log file.
    package let path: String
    /// The damaged offsets; a read reports all from the first that it could not return to the
    /// segment's end.
    package let offsets: Range<Offset>
    /// The file position at which the first damaged offset begins.
    package let position: Int
    package let cause: Cause

    package init(path: String, offsets: Range<Offset>, position: Int, reason: String) {
        self.init(path: path, offsets: offsets, position: position, cause: .mismatch(reason))
    }

    init(path: String, offsets: Range<Offset>, position: Int, cause: Cause) {
        self.path = path
        self.offsets = offsets
        self.position = position
        self.cause = cause
    }

    package var reason: String {
        switch cause {
        case .readError: "an input/output error"
        case .mismatch(let text): text
        }
    }

    package var description: String {
        "\(path): offsets \(offsets.lowerBound) to \(offsets.upperBound - 1) cannot be read: "
            + "\(reason), at byte \(position)"
    }

    package var isReadError: Bool { cause == .readError }

    /// Whether an error concerns the file itself, and not the process or the machine.
    static func isDamage(_ error: FileError) -> Bool {
        error.reason == .notFound || error.reason == .inputOutput
    }
}

/// A checkpoint or a snapshot that differs from what was written.
package struct LogDamage: Error, CustomStringConvertible {
    package let path: String
    package let failure: String
    /// True if nothing is damaged, but a later release wrote the file.
    package var isLaterVersion = false

    package var description: String { "\(path): \(failure)" }
}
