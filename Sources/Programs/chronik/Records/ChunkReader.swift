import Bytes
import KafkaClient
import KafkaProtocol

/// Reads a range of one partition as a `read_committed` consumer would, in bounded chunks.
struct ChunkReader {
    struct Chunk {
        var records: [Record] = []
        /// The offsets that retention removed before they were read.
        var deleted: [Range<Int64>] = []
    }

    /// A chunk ends with the batch that exceeds this size.
    static let chunkBytes = 4 << 20

    /// The offsets that are not read yet.
    private(set) var rest: Range<Int64>
    private let partition: TopicPartition
    private let cluster: ClusterClient

    init(_ partition: TopicPartition, _ range: Range<Int64>, in cluster: ClusterClient) {
        self.partition = partition
        self.cluster = cluster
        rest = range
    }

    /// `nil` at the end; only the last chunk can be empty.
    mutating func next() async throws(ClientError) -> Chunk? {
        guard !rest.isEmpty else { return nil }
        let reader = TopicReader(
            ranges: [partition: rest],
            readCommitted: true,
            in: cluster
        )
        var (chunk, bytes, position) = (Chunk(), 0, rest.upperBound)
        try await reader.read { event in
            switch event {
            case .skipped(let offsets, _): chunk.deleted.append(offsets)
            case .records(let records, _):
                chunk.records += records
                bytes += records.reduce(0) { $0 + $1.approximateBytes }
                guard bytes >= Self.chunkBytes, let last = records.last else { break }
                position = last.offset.rawValue + 1
                return false
            }
            return true
        }
        rest = position..<rest.upperBound
        return chunk
    }
}

extension Record {
    /// The memory that the record takes.
    var approximateBytes: Int {
        headers.reduce(128 + (key?.count ?? 0) + (value?.count ?? 0)) {
            $0 + 64 + $1.key.utf8.count + ($1.value?.count ?? 0)
        }
    }
}
