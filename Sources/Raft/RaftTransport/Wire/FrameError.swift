package import Bytes

/// The reason why a peer's bytes are not a valid frame; their connection is closed.
package enum FrameError: Error, Equatable {
    /// A field is truncated, too long or too large.
    case malformed(MalformedBytes)
    case checksumMismatch(stored: UInt32, computed: UInt32)
    /// The frame exceeds this node's limit, and was refused before memory was allocated.
    case oversized(length: Int, limit: Int)
    /// A format of frames that this version does not read.
    case unknownFormat(UInt8)
    case unknownFrameKind(UInt8)
    case unknownMessageKind(UInt8)
    case unknownEntryKind(UInt8)
    /// A frame that does not belong on a stream of this kind.
    case wrongStream(UInt8)
    /// The stream ended within a frame.
    case cutShort
}
