/// A sequence of bytes in several pieces, in memory or in files, such as a response.
///
/// Building a rope copies nothing. A connection sends the memory pieces with one gathering write,
/// and the file pieces with `sendfile`.
public struct ByteRope: Sendable {
    /// A range of a file.
    ///
    /// `file` keeps the file open. Only the creator of the piece knows its class.
    public struct FileRegion: @unchecked Sendable {
        // Unchecked: the file behind `file` is an immutable handle to already written bytes.
        public let file: AnyObject
        public let offset: Int
        public let count: Int

        @inlinable
        public init(file: AnyObject, offset: Int, count: Int) {
            precondition(offset >= 0 && count >= 0, "\(count) bytes at \(offset) of a file")
            self.file = file
            self.offset = offset
            self.count = count
        }
    }

    public enum Piece: Sendable {
        case bytes(ByteSlice)
        case file(FileRegion)
    }

    /// The pieces in order; a single memory piece needs no allocation.
    public struct Pieces: RandomAccessCollection, Sendable {
        /// The first piece; empty if there is none, or if it is in a file.
        fileprivate var head = ByteSlice()
        fileprivate var tail: [Piece] = []

        public var startIndex: Int { 0 }
        public var endIndex: Int { head.isEmpty ? tail.count : tail.count + 1 }

        public subscript(index: Int) -> Piece {
            guard !head.isEmpty else { return tail[index] }
            return index == 0 ? .bytes(head) : tail[index - 1]
        }
    }

    public private(set) var pieces = Pieces()
    /// Length of all pieces together, in bytes.
    public private(set) var count = 0

    public init() {}

    public init(_ slice: ByteSlice) { append(slice) }

    public var isEmpty: Bool { count == 0 }

    /// The bytes if the rope is empty or a single memory piece, and otherwise `nil`.
    public var contiguous: ByteSlice? { pieces.tail.isEmpty ? pieces.head : nil }

    public mutating func append(_ slice: ByteSlice) {
        guard !slice.isEmpty else { return }
        if isEmpty { pieces.head = slice } else { pieces.tail.append(.bytes(slice)) }
        count += slice.count
    }

    public mutating func append(_ region: FileRegion) {
        guard region.count > 0 else { return }
        pieces.tail.append(.file(region))
        count += region.count
    }

    public mutating func append(_ rope: ByteRope) {
        if isEmpty {
            self = rope
            return
        }
        for piece in rope.pieces { pieces.tail.append(piece) }
        count += rope.count
    }

    /// Returns the bytes as one slice, which is a copy unless there is only one piece.
    ///
    /// The result is `nil` if a piece is in a file.
    public func joined() -> ByteSlice? {
        if let contiguous { return contiguous }
        let storage = ByteStorage(capacity: count)
        var end = 0
        for piece in pieces {
            guard case .bytes(let slice) = piece else { return nil }
            slice.withUnsafeBytes {
                (storage.start + end).copyMemory(
                    from: $0.baseAddress.unsafelyUnwrapped,
                    byteCount: $0.count
                )
            }
            end += slice.count
        }
        return storage.slice(0..<end)
    }
}

extension ByteRope: Equatable {
    /// Compares the bytes, regardless of how they are split; a rope with a file piece equals no
    /// rope.
    public static func == (left: ByteRope, right: ByteRope) -> Bool {
        guard left.count == right.count, let mine = left.joined(), let theirs = right.joined()
        else {
            return false
        }
        return mine == theirs
    }
}
