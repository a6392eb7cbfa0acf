import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Synchronization

/// Holds the batches that would open a transaction in a partition until its coordinator confirms
/// it.
///
/// A transaction that the coordinator does not know never gets a marker, and would block the
/// partition's last stable offset forever. So a batch opens one only if the coordinator had the
/// partition in an ongoing transaction at some time after the producer's stamp was read, and the
/// stamp is still the same when the batch is proposed: the marker is then yet to come.
///
/// A producer's later batches queue behind the one that is being verified. Their requests count
/// against the memory budget until they get their responses.
final class VerificationQueue: @unchecked Sendable {
    // Unchecked: confined to its loop.

    /// The held batches of one producer in one partition; the first is being verified.
    final class Backlog: @unchecked Sendable {
        // Unchecked: it passes through the verification's task, and only the queue looks into it.
        fileprivate let key: Key
        fileprivate let partition: Partition
        fileprivate var entries: [(entry: BatchIntake.Entry, claim: Claim)] = []
        /// The producer's stamp, read before the coordinator was asked.
        fileprivate var stamp: ProducerTable.TransactionStamp?
        /// How often the coordinator was asked about the first batch.
        fileprivate var attempts = 0

        fileprivate init(_ key: Key, _ partition: Partition) {
            self.key = key
            self.partition = partition
        }

        fileprivate var currentStamp: ProducerTable.TransactionStamp {
            partition.log.producers.transactionStamp(of: key.producerID)
        }
    }

    fileprivate struct Key: Hashable {
        let groupID: UInt64
        let producerID: Int64
    }

    /// What the coordinator is asked to confirm; batches with equal claims share the response.
    fileprivate struct Claim: Equatable {
        let transaction: TransactionContext
        let producer: ProducerIdentity
    }

    private let loop: EventLoop
    private let verifier: (any TransactionVerifying)?
    private var backlogs: [Key: Backlog] = [:]
    private weak var shard: PartitionShard?

    init(loop: EventLoop, verifier: (any TransactionVerifying)?, shard: PartitionShard) {
        self.loop = loop
        self.verifier = verifier
        self.shard = shard
    }

    /// Returns whether the batch has to wait; the shard then gets it later, unless it is refused.
    ///
    /// A new backlog is added to `unverified`, which the caller passes to ``verify(_:sharing:)``.
    func holds(
        _ entry: BatchIntake.Entry,
        of transaction: TransactionContext,
        for partition: Partition,
        unverified: inout [Backlog]
    ) -> Bool {
        guard partition.leaderEpoch != nil else { return false }
        let producer = entry.item.batch.producer
        let key = Key(groupID: partition.groupID, producerID: producer.id)
        if backlogs[key] == nil {
            if partition.log.producers.hasOpenTransaction(producer) { return false }
            let backlog = Backlog(key, partition)
            backlogs[key] = backlog
            unverified.append(backlog)
        } else {
            CoverageMark.batchQueuedBehindVerification.hit()
        }
        entry.wait.hold()
        backlogs[key]?.entries.append((entry, Claim(transaction: transaction, producer: producer)))
        return true
    }

    /// Asks the coordinator about the first batch of each backlog.
    ///
    /// Every shard of a request with a `shared` verification calls this once, even with no
    /// backlogs.
    func verify(_ unverified: [Backlog], sharing shared: SharedVerification? = nil) {
        loop.preconditionInEventLoop()
        let claim = unverified.first?.entries[0].claim
        let together = unverified.filter { $0.entries[0].claim == claim }
        let others = unverified.filter { $0.entries[0].claim != claim }
        let part = claim.map { self.part(for: together, $0) }
        let parts = shared?.join(part) ?? part.map { [$0] } ?? []
        if !parts.isEmpty {
            Task.immediate(executorPreference: loop) { [verifier, loop] in
                await SharedVerification.run(parts, with: verifier, on: loop)
            }
        }
        if !others.isEmpty { verify(others) }
    }

    private func part(for backlogs: [Backlog], _ claim: Claim) -> SharedVerification.Part {
        for backlog in backlogs {
            backlog.stamp = backlog.currentStamp
            backlog.attempts += 1
        }
        let request = VerificationRequest(
            transaction: claim.transaction,
            producer: claim.producer,
            partitions: backlogs.map { .init($0.partition.id, groupID: $0.key.groupID) }
        )
        return SharedVerification.Part(request: request) { [self] errors in
            loop.execute { self.finish(backlogs, errors) }
        }
    }

    private func finish(_ verified: [Backlog], _ errors: [ErrorCode]) {
        shard?.onLoop { shard in
            var inlineBatches = BatchIntake.inlineBatchesPerRequest
            var finished: [BatchIntake.Entry] = []
            var unverified: [Backlog] = []
            for (backlog, error) in zip(verified, errors) {
                if let outcome = Self.outcome(of: backlog, error) {
                    for entry in Self.takeVerified(from: backlog) {
                        if outcome == .none {
                            shard.submit(entry, to: backlog.partition, &inlineBatches)
                        } else {
                            Self.refuse(entry, in: backlog.partition, with: outcome)
                        }
                        finished.append(entry)
                    }
                }
                if backlog.entries.isEmpty {
                    self.backlogs[backlog.key] = nil
                } else {
                    unverified.append(backlog)
                }
            }
            self.verify(unverified)
            // Release last, since a response may start the connection's next request.
            for entry in finished { entry.wait.release() }
        }
    }

    /// The result of a verification; `nil` if the coordinator must be asked again.
    private static func outcome(of backlog: Backlog, _ error: ErrorCode) -> ErrorCode? {
        guard backlog.partition.leaderEpoch != nil else { return .notLeaderOrFollower }
        guard error == .none, backlog.stamp != backlog.currentStamp else { return error }
        CoverageMark.verificationOutdated.hit()
        // An implicit add may start before the previous transaction's marker has arrived.
        let adds = backlog.entries[0].claim.transaction.addsPartition
        return adds && backlog.attempts == 1 ? nil : .coordinatorNotAvailable
    }

    private static func takeVerified(from backlog: Backlog) -> [BatchIntake.Entry] {
        let claim = backlog.entries[0].claim
        var taken = backlog.entries.prefix { $0.claim == claim }.map(\.entry)
        for index in taken.indices { taken[index].verifiedStamp = backlog.stamp }
        backlog.entries.removeFirst(taken.count)
        backlog.attempts = 0
        return taken
    }

    private static func refuse(
        _ entry: BatchIntake.Entry,
        in partition: Partition,
        with error: ErrorCode
    ) {
        if error == .coordinatorNotAvailable || error == .concurrentTransactions {
            partition.log.producers.refuse(entry.item.batch)
        }
        entry.wait.settle(entry.slot, AppendResult(error: error))
    }
}

extension BatchIntake.Entry {
    /// Whether a transactional batch, if proposed now, is certain to be followed by a marker.
    func isVerified(in partition: Partition) -> Bool {
        let producer = item.batch.producer
        return partition.log.producers.hasOpenTransaction(producer)
            || verifiedStamp == partition.log.producers.transactionStamp(of: producer.id)
    }
}

/// Gathers one request's unverified partitions from all its shards into one verification.
///
/// All batches of the request must have the same producer and transaction.
package final class SharedVerification: Sendable {
    struct Part: Sendable {
        let request: VerificationRequest
        /// Called with one error code per partition, on any loop.
        let done: @Sendable ([ErrorCode]) -> Void
    }

    private let state: Mutex<(missing: Int, parts: [Part])>

    package init(shards: Int) { state = Mutex((shards, [])) }

    /// Adds a shard's part; returns all parts to the last shard that joins, and none to the others.
    fileprivate func join(_ part: Part?) -> [Part] {
        state.withLock { state in
            precondition(state.missing > 0, "more shards join a verification than its request has")
            if let part { state.parts.append(part) }
            state.missing -= 1
            return state.missing == 0 ? state.parts : []
        }
    }

    fileprivate static func run(
        _ parts: [Part],
        with verifier: (any TransactionVerifying)?,
        on loop: EventLoop
    ) async {
        var request = parts[0].request
        request.partitions = parts.flatMap(\.request.partitions)
        let verified = await verifier?.verify(request, on: loop)
        var errors = (verified ?? request.partitions.map { _ in .coordinatorNotAvailable })[...]
        for part in parts {
            let count = part.request.partitions.count
            part.done(Array(errors.prefix(count)))
            errors = errors.dropFirst(count)
        }
    }
}
