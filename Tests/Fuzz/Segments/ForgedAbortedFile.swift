import Bytes
import FuzzDriver
import KafkaProtocol
import Platform

@testable import LogStorage

/// A changed file of aborted transactions with a right CRC: it is refused, or searched correctly.
enum ForgedAbortedFile {
    private static let original = AbortedFile.encoded(
        (0..<Int64(AbortedIndex.chunkEntries)).map {
            AbortedTransaction(
                producerID: $0 % 3,
                firstOffset: Offset(2 * $0),
                markerOffset: Offset(2 * $0 + 1)
            )
        }
    )

    static func check(_ input: inout FuzzInput) {
        let skipped = input.below(2 * AbortedIndex.chunkEntries)
        let from = Offset(Int64(input.below(4_096)))
        let end = from + Int64(1 + input.below(4_096))
        let start = Offset(Int64(input.below(4_096)))
        let bytes = original.copied()
        while !input.isEmpty {
            let position = input.below(bytes.count)
            bytes.patchBigEndian(input.byte(), at: position)
        }
        let file = AbortedFile(
            lastMarker: Offset(bytes.loadBigEndian(at: bytes.count - 8)),
            checksum: bytes.withUnsafeBytes { CRC32C.checksum($0) }
        )
        guard let chunk = file.chunk(from: bytes) else { finding("a right CRC is refused") }
        guard
            var index = try? AbortedIndex(
                chunks: [chunk],
                skipped: skipped,
                recent: [],
                compactedBefore: .zero,
                logEnd: Offset(1 << 40)
            )
        else { return }
        index.removeCompacted(before: start)
        let left = chunk.entries.dropFirst(skipped).filter { $0.markerOffset >= start }
        require(index.count == left.count, "\(index.count) entries are left, not \(left.count)")
        let expected = left.filter { $0.markerOffset >= from && $0.firstOffset < end }
        require(index.overlapping(from..<end) == expected, "the search finds other transactions")
    }
}
