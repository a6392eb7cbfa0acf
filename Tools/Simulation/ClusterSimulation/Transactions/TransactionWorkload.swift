import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// The transactional applications of a run, and what must hold once they have stopped.
final class TransactionWorkload: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private static let unfinishedStates = [
        "Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence",
    ]

    private let applications: [TransactionalApplication]
    private let auditor: RetryingClient
    /// Describes what had not completed at the last check.
    private(set) var unfinished = ""

    private var client: SimulatedClient { auditor.client }
    private var world: ClusterWorld { client.world }

    init(in world: ClusterWorld) {
        auditor = RetryingClient("auditor", requestTimeout: SimulatedClient.timeout, in: world)
        applications = (world.transactions?.applications ?? []).enumerated().map {
            TransactionalApplication($0.offset, $0.element, in: world)
        }
    }

    var hasEnded: Bool { applications.allSatisfy(\.hasEnded) }

    func begin() {
        for topic in world.topics where topic.isTransactional {
            world.record(.transaction(.topic(topic.name)))
        }
        for application in applications {
            Task(executorPreference: client.loop) { await application.run() }
        }
    }

    /// Returns once the cluster has ended every transaction by itself, and all producers are fenced.
    func awaitCompletion(on nodes: [Int32]) async {
        // Without a single InitProducerId there may be no coordinator: a lost node can prevent it.
        let started = applications.filter(\.hasInitialized)
        guard !started.isEmpty else { return }
        while let reason = await findUnfinished(on: nodes) {
            unfinished = reason
            await client.pause(upTo: .seconds(1))
        }
        // Otherwise a request that is still on its way could begin another transaction.
        for application in started {
            unfinished = "\(application.id) cannot be initialized"
            let requests = TransactionRequests(
                transactionalID: application.id,
                application: application.plan
            )
            while true {
                if case .done = await requests.initialize(via: auditor) { break }
                await client.pause(upTo: .seconds(1))
            }
        }
    }

    /// To be called once consumers have read everything, which settles each transaction's outcome.
    func readOffsets() async {
        for application in applications where application.hasInitialized {
            guard let input = application.input else { continue }
            while await auditor.stableOffset(group: application.id, of: input) == nil {
                await client.pause(upTo: .seconds(1))
            }
        }
    }

    private func findUnfinished(on nodes: [Int32]) async -> String? {
        var request = ListTransactionsRequest()
        request.stateFilters = Self.unfinishedStates
        for node in nodes {
            guard let response = await client.ask(node, request, version: 0),
                response.errorCode == 0
            else { return "node \(node) does not list its transactions" }
            if let open = response.transactionStates.first {
                return
                    "\(open.transactionalId) is in state \(open.transactionState) on node \(node)"
            }
        }
        for partition in world.transactionalPartitions {
            guard let end = await auditor.latestOffset(of: partition, isolationLevel: 0),
                let stable = await auditor.latestOffset(of: partition, isolationLevel: 1)
            else { return "\(partition) does not list its offsets" }
            if stable < end { return "\(partition) is stable up to \(stable), and ends at \(end)" }
        }
        return nil
    }
}
