import Platform
import TestSupport
import Testing

struct TransferBufferTests {
    private final class Borrower {
        let buffer = TransferBuffer()
        var bytes: UnsafeMutableRawBufferPointer {
            .init(start: buffer.start, count: TransferBuffer.capacity)
        }
    }

    @Test func `buffers that are lent at once begin at huge pages and share no byte`() {
        for _ in 0..<2 {
            let borrowers = (0..<3).map { _ in Borrower() }
            for (mark, borrower) in zip(UInt8(1)..., borrowers) {
                (borrower.bytes[0], borrower.bytes[TransferBuffer.capacity - 1]) = (mark, mark)
            }
            let starts = borrowers.map { Int(bitPattern: $0.buffer.start) }.sorted()
            expectTrue(starts.allSatisfy { $0.isMultiple(of: 2 << 20) })
            expectTrue(
                zip(starts, starts.dropFirst()).allSatisfy { $1 - $0 >= TransferBuffer.capacity }
            )
            expectEqual(borrowers.map(\.bytes.last), [1, 2, 3])
        }
    }
}
