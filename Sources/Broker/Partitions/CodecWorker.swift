import KafkaProtocol
import Platform

/// A thread that decompresses, checks and recompresses batches, for one or more loops.
final class CodecWorker: @unchecked Sendable {
    // Unchecked: `decoder` is used on the worker's thread only.

    /// Uncompressed bytes after which a job ends, so that other partitions get their turn.
    private static let bytesPerJob = 4 << 20

    private let worker: Worker
    private let decoder = RecordDecoder()

    init(_ worker: Worker) { self.worker = worker }

    /// How many a node has: one per loop, but their largest batches together fit into a quarter of
    /// its memory.
    static func count(loops: Int, memoryBytes: Int) -> Int {
        max(1, min(loops, memoryBytes / 4 / RecordDecoder.maxRecordBytes))
    }

    /// Checks the first of the batches, at least one, and calls `done` on the worker's thread.
    func check(
        _ batches: [RecordBatch],
        against rules: RecordRules,
        done: @escaping @Sendable ([Result<RecordBatch, InvalidBatch>]) -> Void
    ) {
        worker.execute { [self] in
            var results: [Result<RecordBatch, InvalidBatch>] = []
            var bytes = 0
            for batch in batches where bytes < Self.bytesPerJob {
                do throws(InvalidBatch) {
                    let checked = try rules.check(batch, with: decoder)
                    results.append(.success(checked.batch))
                    bytes += checked.recordBytes
                } catch {
                    results.append(.failure(error))
                    // How much was decompressed before the error is not known.
                    break
                }
            }
            done(results)
        }
    }
}
