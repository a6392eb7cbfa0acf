import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions

/// Fetches batches of a partition from its other replicas, piece by piece, and checks them.
///
/// Each piece may come from another replica, so a range heals as long as every batch is intact
/// somewhere.
struct RangeDownload: Sendable {
    struct Piece: Sendable {
        /// Without gap batches.
        var batches: [RecordBatch] = []
        /// Every offset below this one is accounted for.
        var nextOffset: Offset
    }

    enum Failure: Error, Equatable {
        case noGoodCopy
        /// No replica has the offset, and one has deleted everything below `logStart`.
        case deleted(logStart: Offset)
        /// Only a replica with these marks has it, and they do not mix with this log's.
        case cleanedDifferently(CleaningMarks)
    }

    /// The marks that describe this log with everything fetched so far.
    private(set) var marks: CleaningMarks
    private let partition: PartitionReference
    private let epochs: LeaderEpochs
    private let peers: RepairPeers
    /// The replica that had the last piece comes first.
    private var nodes: [NodeID]
    /// Below this offset the whole log is replaced, by replicas with exactly these marks.
    private var replaced: (below: Offset, marks: CleaningMarks)?

    init(
        _ partition: PartitionReference,
        epochs: LeaderEpochs,
        marks: CleaningMarks,
        from nodes: [NodeID],
        _ peers: RepairPeers
    ) {
        self.partition = partition
        self.epochs = epochs
        self.marks = marks
        self.nodes = nodes
        self.peers = peers
    }

    mutating func replaceEverything(below offset: Offset, takingOver marks: CleaningMarks) {
        self.marks = marks
        replaced = (offset, marks)
    }

    /// The batches from the one that holds the first of `offsets`; none lies outside `bounds`.
    mutating func piece(
        of offsets: Range<Offset>,
        within bounds: Range<Offset>
    ) async throws(Failure) -> Piece {
        precondition(!offsets.isEmpty, "a download of the empty range \(offsets)")
        var (haveAllResponded, logStart) = (true, Offset.zero)
        var otherMarks: CleaningMarks?
        for node in nodes {
            switch await response(of: node, for: offsets) {
            case nil: haveAllResponded = false
            case .unavailable: break
            case .deleted(let start): logStart = max(logStart, start)
            case .batches(let bytes, let theirs):
                guard let piece = checked(bytes, for: offsets, within: bounds) else {
                    haveAllResponded = false
                    continue
                }
                guard let mixed = mixedMarks(with: theirs, at: offsets.lowerBound) else {
                    otherMarks = otherMarks ?? theirs
                    continue
                }
                marks = mixed
                nodes = [node] + nodes.filter { $0 != node }
                return piece
            }
        }
        if let otherMarks { throw .cleanedDifferently(otherMarks) }
        guard haveAllResponded, logStart > offsets.lowerBound else { throw .noGoodCopy }
        throw .deleted(logStart: logStart)
    }

    private func mixedMarks(with theirs: CleaningMarks, at offset: Offset) -> CleaningMarks? {
        guard let replaced, offset < replaced.below else {
            return marks.splicing(from: theirs, at: offset)
        }
        return theirs == replaced.marks ? marks : nil
    }

    /// Joins the pieces of a batch that is too large for one response.
    private func response(of node: NodeID, for offsets: Range<Offset>) async -> RangeResponse? {
        let first = await peers.read(RangeRequest(partition, offsets: offsets), from: node)
        guard case .batches(let bytes, let marks) = first, bytes.count == RangeResponse.maxBytes
        else { return first }
        let length = Int(bytes.loadBigEndian(at: 8, as: Int32.self)) + RecordBatch.lengthPrefixBytes
        var whole = ByteRope(bytes)
        // Compaction may recompress a batch to more than a producer may send.
        while whole.count < min(length, 2 * RecordRules.longestBatch) {
            let request = RangeRequest(partition, offsets: offsets, skippedBytes: whole.count)
            guard case .batches(let more, let same) = await peers.read(request, from: node),
                same == marks, !more.isEmpty
            else { return nil }
            whole.append(more)
        }
        return whole.joined().map { .batches($0, marks) }
    }

    /// `nil` unless the bytes are intact batches that follow each other from the first offset on.
    private func checked(
        _ bytes: ByteSlice,
        for offsets: Range<Offset>,
        within bounds: Range<Offset>
    ) -> Piece? {
        var piece = Piece(nextOffset: offsets.lowerBound)
        var rest = bytes
        while !rest.isEmpty, piece.nextOffset < offsets.upperBound {
            guard let batch = try? RecordBatch.framed(rest), batch.isIntact,
                batch.baseOffset >= .zero, batch.nextOffset > piece.nextOffset,
                batch.baseOffset == piece.nextOffset
                    || (rest.count == bytes.count && batch.baseOffset < piece.nextOffset)
            else { return nil }
            rest = rest.dropFirst(batch.bytes.count)
            if batch.isGap {
                piece.nextOffset = min(batch.nextOffset, offsets.upperBound)
                continue
            }
            guard batch.baseOffset >= bounds.lowerBound, batch.nextOffset <= bounds.upperBound,
                epochs.admits(batch.partitionLeaderEpoch, at: batch.lastOffset)
            else { return nil }
            piece.batches.append(batch)
            piece.nextOffset = batch.nextOffset
        }
        return piece.nextOffset > offsets.lowerBound ? piece : nil
    }
}
