import Bytes
import KafkaProtocol
import Platform

/// The checkpoint's section on transactions, decoded and not yet joined with its files.
///
///     version u8 = 1
///     last markers: u32 count, each producer id i64, offset i64, coordinator epoch i32
///     open transactions, oldest first: u32 count, each producer id i64, first offset i64, since i64
///     aborted transactions: compacted before i64, entries skipped of the first file u16,
///         files: u32 count, each last marker i64, CRC-32C u32
///         later entries: u32 count, each as in an ``AbortedFile``
struct TransactionSection {
    private var markers: [(id: Int64, marker: ProducerTable.Marker)] = []
    private var open: [TransactionState.Open] = []
    private let compactedBefore: Offset
    private let skipped: Int
    private(set) var files: [AbortedFile] = []
    private var recent: [AbortedTransaction] = []

    /// `nil` for a log that never had a transaction; `producers` are sorted by id.
    ///
    /// A self-contained section holds all aborted transactions, and refers to no file.
    static func encoded(
        _ state: TransactionState,
        producers: [(key: Int64, value: ProducerTable.Producer)],
        isSelfContained: Bool
    ) -> ByteSlice? {
        guard state.isUsed else { return nil }
        var out = ByteWriter(capacity: 256)
        out.write(UInt8(1))
        out.write(UInt32(producers.count { $0.value.lastMarker != nil }))
        for (id, producer) in producers {
            guard let marker = producer.lastMarker else { continue }
            out.write(id)
            out.write(marker.offset.rawValue)
            out.write(marker.coordinatorEpoch.rawValue)
        }
        out.write(UInt32(state.open.count))
        for open in state.open {
            for number in [open.producerID, open.firstOffset.rawValue, open.since.rawValue] {
                out.write(number)
            }
        }
        #if CHRONIK_PLANT
        let aborted = PlantedMistake.inForce == .abortsForgotten ? AbortedIndex() : state.aborted
        #else
        let aborted = state.aborted
        #endif
        out.write(aborted.compactedBefore.rawValue)
        out.write(UInt16(isSelfContained ? 0 : aborted.skipped))
        let files = isSelfContained ? [] : aborted.files
        out.write(UInt32(files.count))
        for file in files {
            out.write(file.lastMarker.rawValue)
            out.write(file.checksum)
        }
        let entries = isSelfContained ? aborted.overlapping(.zero..<Offset(.max)) : aborted.recent
        out.write(UInt32(entries.count))
        for entry in entries { entry.write(to: &out) }
        return out.finishContiguous()
    }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        let version: UInt8 = try reader.read()
        guard version == 1 else { throw .invalidLength(Int64(version)) }
        for _ in 0..<(try reader.readUInt32()) {
            let id = try reader.readInt64()
            let offset = Offset(try reader.read())
            markers.append(
                (id, .init(offset: offset, coordinatorEpoch: LeaderEpoch(try reader.read())))
            )
        }
        for _ in 0..<(try reader.readUInt32()) {
            open.append(
                TransactionState.Open(
                    producerID: try reader.read(),
                    firstOffset: Offset(try reader.read()),
                    since: ClusterTime(try reader.read())
                )
            )
        }
        compactedBefore = Offset(try reader.read())
        skipped = Int(try reader.readUInt16())
        for _ in 0..<(try reader.readUInt32()) {
            let lastMarker = Offset(try reader.read())
            guard lastMarker > files.last?.lastMarker ?? .zero else {
                throw .invalidLength(lastMarker.rawValue)
            }
            files.append(AbortedFile(lastMarker: lastMarker, checksum: try reader.read()))
        }
        for _ in 0..<(try reader.readUInt32()) {
            recent.append(try AbortedTransaction(from: &reader))
        }
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }

    /// Restores a checkpoint's transactions; `chunks` are the contents of ``files``.
    func restore(
        into checkpoint: inout Checkpoint,
        chunks: [AbortedIndex.Chunk]
    ) throws(MalformedBytes) {
        guard chunks.map(\.file) == files else { throw .invalidLength(Int64(files.count)) }
        for (id, marker) in markers {
            guard checkpoint.producers[id] != nil else { throw .invalidLength(id) }
            checkpoint.producers[id]?.lastMarker = marker
        }
        var last = Offset(-1)
        for transaction in open {
            let (id, start) = (transaction.producerID, transaction.firstOffset)
            guard let producer = checkpoint.producers[id], producer.transactionStart == nil,
                id >= 0, start > last, start < checkpoint.logEndOffset
            else { throw .invalidLength(start.rawValue) }
            checkpoint.producers[id]?.transactionStart = start
            last = start
        }
        let aborted = try AbortedIndex(
            chunks: chunks,
            skipped: skipped,
            recent: recent,
            compactedBefore: compactedBefore,
            logEnd: checkpoint.logEndOffset
        )
        checkpoint.transactions = TransactionState(open: open, aborted: aborted)
    }
}
