import Bytes
import FuzzDriver

@testable import KafkaProtocol

/// Any stored batch: it is unreadable, or loses exactly the records that are chosen.
enum ThinnedBatch {
    private static let limit = 1 << 20

    static func check(_ input: inout FuzzInput) {
        let mask: UInt16 = input.integer()
        let bytes = input.rest().copied()
        guard bytes.count >= RecordBatch.headerBytes else { return }
        let batch = RecordBatch(committed: bytes)
        guard let records = try? BatchRecords(batch, decoder: RecordDecoder(limit: limit)) else {
            return
        }
        func isRemoved(_ offset: Offset) -> Bool { mask >> (offset.rawValue & 15) & 1 == 1 }
        let wanted = contents(records).filter { !isRemoved($0.offset) }
        let thinned = records.removing { isRemoved($0.offset) }
        require(thinned == batch || thinned.isIntact, "a thinned batch with a wrong CRC")
        require(
            thinned.baseOffset == batch.baseOffset && thinned.nextOffset == batch.nextOffset
                && thinned.producerID == batch.producerID
                && thinned.baseSequence == batch.baseSequence,
            "thinning has changed the header"
        )
        let left = try? BatchRecords(thinned, decoder: RecordDecoder(limit: limit))
        require(left.map(contents) == wanted, "thinning has kept other records")
    }

    private struct Content: Equatable {
        let offset: Offset
        let key: [UInt8]?
        let hasValue: Bool
    }

    private static func contents(_ records: BatchRecords) -> [Content] {
        var contents: [Content] = []
        _ = records.firstOffset { record in
            let key = record.key.map { Array($0) }
            contents.append(Content(offset: record.offset, key: key, hasValue: record.hasValue))
            return false
        }
        return contents
    }
}
