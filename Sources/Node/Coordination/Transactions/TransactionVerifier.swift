import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Synchronization

/// The transaction coordinators of this node.
package protocol LocalTransactionCoordinator: AnyObject, Sendable {
    /// The node that coordinates a transactional id; `nil` while there is none.
    func coordinator(of key: String) -> NodeID?

    /// `.none` for each partition that is in the ongoing transaction at some time during the call.
    func verify(
        id: String,
        producer: ProducerIdentity,
        partitions: [TopicPartition],
        adds: Bool
    ) async -> [TopicPartition: ErrorCode]
}

/// Asks a transaction's coordinator, on this node or another, whether partitions belong to it.
package final class TransactionVerifier: TransactionVerifying, NodeCallHandler {
    static let callTimeout = Nanoseconds.seconds(5)
    /// How long an implicit add waits for the previous transaction to complete.
    static let retryTimeout = Nanoseconds.milliseconds(100)
    private static let backoffLimits = Nanoseconds.milliseconds(1)...Nanoseconds.milliseconds(20)

    /// Weak, because the coordinators own the shards, which own this.
    private struct Connection {
        weak var coordinator: (any LocalTransactionCoordinator)?
    }

    private let nodeID: NodeID
    private let published: PublishedImage
    private let batcher: CallBatcher<VerificationRequest>
    private let connection = Mutex(Connection())

    package init(
        nodeID: NodeID,
        published: PublishedImage,
        loop: EventLoop,
        calls: @escaping @Sendable () -> (any NodeCalls)?
    ) {
        self.nodeID = nodeID
        self.published = published
        batcher = CallBatcher(
            loop: loop,
            timeout: Self.callTimeout,
            failure: .coordinatorNotAvailable,
            calls: calls
        )
    }

    /// Until this is called, no coordinator is available.
    package func connect(_ coordinator: any LocalTransactionCoordinator) {
        connection.withLock { $0.coordinator = coordinator }
    }

    private var local: (any LocalTransactionCoordinator)? { connection.withLock { $0.coordinator } }

    /// The node that coordinates a transactional id; `nil` while there is none.
    package func coordinator(of id: String) -> NodeID? { local?.coordinator(of: id) }

    /// One code per partition; everything that a retry may resolve is `coordinatorNotAvailable` or
    /// `concurrentTransactions`.
    package func verify(_ request: VerificationRequest, on loop: EventLoop) async -> [ErrorCode] {
        let deadline = loop.clock.monotonic + Self.retryTimeout
        var backoff = Self.backoffLimits.lowerBound
        while true {
            let errors = await attempt(request)
            // Without an add, waiting would only move a late batch into the next transaction.
            guard request.transaction.addsPartition, errors.contains(.concurrentTransactions),
                loop.clock.monotonic < deadline
            else { return errors.map(Self.appendError) }
            CoverageMark.implicitAddRetried.hit()
            await loop.sleep(for: backoff)
            backoff = min(2 * backoff, Self.backoffLimits.upperBound)
        }
    }

    private func attempt(_ request: VerificationRequest) async -> [ErrorCode] {
        guard let node = coordinator(of: request.transaction.id), node != nodeID else {
            return await verifyHere(request)
        }
        return await batcher.send(request, to: node)
    }

    private func verifyHere(_ request: VerificationRequest) async -> [ErrorCode] {
        // Markers go where this node's image says, so it must know the very groups that will have
        // the transaction's records, and not those of an earlier topic of the same name.
        let knowsGroups = published.read { image in
            request.partitions.allSatisfy {
                image.group(of: $0.id.topic, $0.id.partition)?.id == $0.groupID
            }
        }
        guard knowsGroups, let local else {
            return request.partitions.map { _ in .coordinatorNotAvailable }
        }
        let errors = await local.verify(
            id: request.transaction.id,
            producer: request.producer,
            partitions: request.partitions.map(\.id),
            adds: request.transaction.addsPartition
        )
        return request.partitions.map { errors[$0.id] ?? .coordinatorNotAvailable }
    }

    private static func appendError(_ error: ErrorCode) -> ErrorCode {
        switch error {
        // PRODUCER_FENCED is fatal to clients; after this error they can abort and continue.
        case .producerFenced: .invalidProducerEpoch
        case .notCoordinator, .coordinatorLoadInProgress, .requestTimedOut, .kafkaStorageError,
            .operationNotAttempted, .unknownServerError:
            .coordinatorNotAvailable
        default: error
        }
    }

    package var routes: [any NodeCallRoute] {
        [VerificationRequest.call.route { requests, _ in await self.verifyHere(requests) }]
    }

    private func verifyHere(_ requests: [VerificationRequest]) async -> [ErrorCode] {
        var errors = requests.map { _ in [ErrorCode]() }
        await withTaskGroup(of: (Int, [ErrorCode]).self) { group in
            for (index, request) in requests.enumerated() {
                group.addTask(executorPreference: batcher.loop) {
                    (index, await self.verifyHere(request))
                }
            }
            for await (index, found) in group { errors[index] = found }
        }
        return errors.flatMap { $0 }
    }
}
