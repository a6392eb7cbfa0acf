import Glibc

/// Immutable bytes that are shared by reference, so copying or slicing costs only a retain.
///
/// The bytes of one read may be passed on as many slices, and the memory is freed with the last of
/// them. A small slice retains its whole block, so use ``copied()`` to keep one for long.
public struct ByteSlice: @unchecked Sendable {
    // Unchecked: the bytes behind `start` are immutable while `owner` is shared.
    public let owner: AnyObject?
    public let start: UnsafeRawPointer?
    public let count: Int

    /// Creates a slice of bytes that `owner` keeps alive and that never change.
    @inlinable
    public init(owner: AnyObject?, start: UnsafeRawPointer?, count: Int) {
        precondition(count >= 0 && (count == 0 || start != nil), "a slice of \(count) bytes")
        self.owner = owner
        self.start = start
        self.count = count
    }

    @inlinable
    public init() {
        self.init(owner: nil, start: nil, count: 0)
    }

    /// A copy of the bytes, in a block of its own.
    @inlinable
    public init(copying bytes: UnsafeRawBufferPointer) {
        guard let source = bytes.baseAddress, bytes.count > 0 else {
            self.init()
            return
        }
        let block = ByteBlock(capacity: bytes.count)
        block.start.copyMemory(from: source, byteCount: bytes.count)
        self.init(owner: block.owner, start: UnsafeRawPointer(block.start), count: bytes.count)
    }

    @inlinable
    public init(_ bytes: [UInt8]) {
        self = bytes.withUnsafeBytes { ByteSlice(copying: $0) }
    }

    @inlinable
    public init(_ text: String) {
        self.init(Array(text.utf8))
    }

    @inlinable public var isEmpty: Bool { count == 0 }

    /// Returns a subrange without copying; a range outside the slice traps.
    @inlinable
    public subscript(range: Range<Int>) -> ByteSlice {
        precondition(
            range.lowerBound >= 0 && range.upperBound <= count,
            "\(range) of \(count) bytes"
        )
        guard let start, !range.isEmpty else { return ByteSlice() }
        return ByteSlice(owner: owner, start: start + range.lowerBound, count: range.count)
    }

    @inlinable
    public subscript(index: Int) -> UInt8 {
        precondition(index >= 0 && index < count, "byte \(index) of \(count)")
        return start.unsafelyUnwrapped.load(fromByteOffset: index, as: UInt8.self)
    }

    @inlinable
    public func dropFirst(_ n: Int) -> ByteSlice { self[min(n, count)..<count] }

    @inlinable
    public func prefix(_ n: Int) -> ByteSlice { self[0..<min(n, count)] }

    @inlinable
    public func withUnsafeBytes<R, E: Error>(
        _ body: (UnsafeRawBufferPointer) throws(E) -> R
    ) throws(E) -> R {
        try body(UnsafeRawBufferPointer(start: start, count: count))
    }

    /// Returns a copy in a block of exactly this size, which does not retain the original block.
    @inlinable
    public func copied() -> ByteSlice {
        ByteSlice(copying: UnsafeRawBufferPointer(start: start, count: count))
    }

    @inlinable
    public var array: [UInt8] { Array(UnsafeRawBufferPointer(start: start, count: count)) }
}

extension ByteSlice: Equatable {
    public static func == (left: ByteSlice, right: ByteSlice) -> Bool {
        guard left.count == right.count else { return false }
        guard left.start != right.start, let mine = left.start, let other = right.start else {
            return true
        }
        return memcmp(mine, other, left.count) == 0
    }
}
