import Bytes
import KafkaProtocol
import Platform

/// A thread that decompresses, checks and recompresses batches, for one or more loops.
package final class CodecWorker: @unchecked Sendable {
    // Unchecked: `decoder` is used on the worker's thread only.

    /// The decompressed bytes that one request's batches may still use on one worker.
    final class Allowance: @unchecked Sendable {
        // Unchecked: used on the worker's thread only.
        static let bytesPerRequest = 2 * RecordDecoder.maxRecordBytes

        fileprivate var bytes = bytesPerRequest
    }

    enum Failure: Error {
        case invalid(InvalidBatch)
        /// Invalid, unless this node is behind the schema registry.
        case unknownSchema(InvalidBatch)
        /// The batch was not checked, because the request's allowance is used up.
        case allowanceSpent
    }

    typealias Outcome = Result<RecordBatch, Failure>

    /// The waiting batches of one partition, in their order.
    struct Job: Sendable {
        let groupID: UInt64
        let batches: [(batch: RecordBatch, allowance: Allowance)]
        let rules: RecordRules
        let schemas: SchemaCheck?
    }

    /// The outcomes of a prefix of a job's batches; at least one.
    typealias JobResult = (groupID: UInt64, outcomes: [Outcome])

    /// Uncompressed bytes after which a job ends, so that other partitions get their turn.
    package static let bytesPerJob = 4 << 20

    private let worker: Worker
    private let decoder = RecordDecoder()

    package init(_ worker: Worker) { self.worker = worker }

    /// The number of codec workers: one per loop, limited so that their largest batches together
    /// fit into a quarter of the node's memory.
    package static func count(loops: Int, memoryBytes: Int) -> Int {
        max(1, min(loops, memoryBytes / 4 / RecordDecoder.maxRecordBytes))
    }

    /// Runs `body` on the worker's thread; it should end after about ``bytesPerJob``.
    package func run<Value: Sendable>(
        _ body: @escaping @Sendable (RecordDecoder) -> Value
    ) async -> Value {
        await worker.run { [self] in body(decoder) }
    }

    /// Runs the jobs in order, and calls `done` on the worker's thread.
    ///
    /// Their results share one call, unless that would delay them by more than ``bytesPerJob`` of
    /// work.
    func check(_ jobs: [Job], done: @escaping @Sendable ([JobResult]) -> Void) {
        worker.execute { [self] in
            var results: [JobResult] = []
            results.reserveCapacity(jobs.count)
            var unreported = 0
            for job in jobs {
                let (outcomes, bytes) = check(job)
                results.append((job.groupID, outcomes))
                unreported += bytes
                guard unreported >= Self.bytesPerJob else { continue }
                done(results)
                (results, unreported) = ([], 0)
            }
            if !results.isEmpty { done(results) }
        }
    }

    private func check(_ job: Job) -> (outcomes: [Outcome], bytes: Int) {
        var outcomes: [Outcome] = []
        var total = 0
        for (batch, allowance) in job.batches where total < Self.bytesPerJob {
            guard allowance.bytes > 0 else {
                outcomes.append(.failure(.allowanceSpent))
                continue
            }
            // The cost of an invalid batch is unknown, so it counts as the maximum.
            var bytes = RecordDecoder.maxRecordBytes
            do throws(InvalidBatch) {
                let checked = try job.rules.adapted(to: batch).check(batch, with: decoder)
                let violation = job.schemas?.violation(in: checked)
                outcomes.append(
                    violation.map { .failure(.unknownSchema($0)) } ?? .success(checked.batch)
                )
                bytes = checked.records.count
            } catch {
                outcomes.append(.failure(.invalid(error)))
            }
            allowance.bytes -= bytes
            total += bytes
        }
        return (outcomes, total)
    }
}
