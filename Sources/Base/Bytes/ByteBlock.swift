/// Uninitialised memory and its owner: one allocation if it is small, where ``ByteStorage`` takes two.
///
/// A large block gets a `ByteStorage`, so that no object header pushes it into the allocator's next
/// size class.
@usableFromInline
struct ByteBlock: @unchecked Sendable {
    // Unchecked: the bytes are written by one owner before a slice of them is shared, and are
    // immutable from then on.
    @usableFromInline let owner: AnyObject
    @usableFromInline let start: UnsafeMutableRawPointer
    @usableFromInline let capacity: Int

    @usableFromInline
    init(capacity: Int) {
        self.capacity = capacity
        if (0..<InlineBytes.limit).contains(capacity) {
            let bytes = InlineBytes.create(minimumCapacity: capacity) { _ in capacity }
            owner = bytes
            // The elements are part of a heap object, so their address is stable during its
            // lifetime.
            start = bytes.withUnsafeMutablePointerToElements { UnsafeMutableRawPointer($0) }
        } else {
            let storage = ByteStorage(capacity: capacity)
            owner = storage
            start = storage.start
        }
    }

    @usableFromInline
    func slice(_ range: Range<Int>) -> ByteSlice {
        precondition(
            range.lowerBound >= 0 && range.upperBound <= capacity,
            "\(range) of \(capacity)"
        )
        return ByteSlice(
            owner: owner,
            start: UnsafeRawPointer(start + range.lowerBound),
            count: range.count
        )
    }
}

/// An object with tail-allocated bytes, whose header is their count.
package final class InlineBytes: ManagedBuffer<Int, UInt8> {
    fileprivate static let limit = 4 << 10
}
