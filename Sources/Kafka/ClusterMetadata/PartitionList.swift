/// The partitions of a topic in index order, stored in chunks that copies share.
///
/// Changing one partition of a large topic copies only one chunk.
package struct PartitionList: RandomAccessCollection, Sendable, Equatable {
    package typealias Element = MetadataImage.Partition

    private static let pieceLength = 64

    private var pieces: [[Element]] = []

    package init() {}

    package var startIndex: Int { 0 }
    /// Stored, because each produce and fetch reads it, also where this module is not optimized.
    package private(set) var endIndex = 0

    package subscript(index: Int) -> Element {
        get { pieces[index / Self.pieceLength][index % Self.pieceLength] }
        set { pieces[index / Self.pieceLength][index % Self.pieceLength] = newValue }
        _modify { yield &pieces[index / Self.pieceLength][index % Self.pieceLength] }
    }

    /// Avoids copying the partition, which has a dozen arrays, for each produced batch.
    package func groupID(at index: Int) -> UInt64 {
        pieces[index / Self.pieceLength][index % Self.pieceLength].groupID
    }

    package mutating func append(_ partition: Element) {
        if endIndex.isMultiple(of: Self.pieceLength) { pieces.append([]) }
        pieces[pieces.count - 1].append(partition)
        endIndex += 1
    }

    package static func == (left: Self, right: Self) -> Bool {
        guard left.pieces.count == right.pieces.count else { return false }
        return zip(left.pieces, right.pieces).allSatisfy { isShared($0, $1) || $0 == $1 }
    }

    /// Calls `body` for every partition that differs from the one in an older list.
    package func forEachDifference(from old: Self, _ body: (_ old: Element?, Element?) -> Void) {
        for position in 0..<Swift.max(pieces.count, old.pieces.count) {
            let before = position < old.pieces.count ? old.pieces[position] : []
            let after = position < pieces.count ? pieces[position] : []
            if Self.isShared(before, after) { continue }
            for index in 0..<Swift.max(before.count, after.count) {
                let left = index < before.count ? before[index] : nil
                let right = index < after.count ? after[index] : nil
                if left != right { body(left, right) }
            }
        }
    }

    /// Whether two arrays share their storage; each is held by a list, so shared means unchanged.
    private static func isShared(_ left: [Element], _ right: [Element]) -> Bool {
        left.count == right.count
            && left.withUnsafeBufferPointer { left in
                right.withUnsafeBufferPointer { left.baseAddress == $0.baseAddress }
            }
    }
}
