import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// One instance of a transactional application, from its InitProducerId until it is fenced or
/// crashes.
///
/// The old protocol cannot distinguish a delayed request from one of the next transaction
/// (KAFKA-17754). So after a transaction in which a request got no response, this producer asks for
/// a new epoch.
final class TransactionalProducer: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private typealias Batch = TransactionalBatches.Batch
    /// A request that must do no harm if it arrives after its epoch has ended.
    private typealias Duplicate = @Sendable (RetryingClient) async -> Void

    private enum Ending {
        case commit, abort
        /// Aborts while a write is still on its way.
        case abandon
    }

    private static let maxDuplicates = 8
    private static let fencingErrors: [ErrorCode] = [
        .producerFenced, .invalidProducerEpoch, .invalidTxnState, .transactionAbortable,
    ]

    private unowned let application: TransactionalApplication
    private let main: RetryingClient
    /// Other connections, for requests that overtake those of `main` or fall behind them.
    private let side: RetryingClient
    private let batches: TransactionalBatches
    private var requests: TransactionRequests
    /// `nil` while the position must be fetched from the group.
    private var input: PartitionReader?
    private var duplicates: [(producer: ProducerIdentity?, send: Duplicate)] = []
    private var began: Int64 = 0
    /// The value of `initializationsEnded` if no initialization overlapped or followed this
    /// producer's last.
    private var initializationsSeen = 0
    private(set) var hasEnded = false

    private var client: SimulatedClient { main.client }
    private var world: ClusterWorld { client.world }
    private var plan: TransactionPlan.Application { requests.application }
    private var isRunning: Bool { !main.isClosed && !world.areProducersEnding }

    init(_ name: String, of application: TransactionalApplication, in world: ClusterWorld) {
        self.application = application
        let timeout = application.plan.requestTimeout
        main = RetryingClient(name, requestTimeout: timeout, in: world)
        side = RetryingClient("\(name)-side", requestTimeout: timeout, in: world)
        batches = TransactionalBatches(main.client)
        requests = TransactionRequests(
            transactionalID: application.id,
            application: application.plan
        )
    }

    func crash() {
        main.close()
        side.close()
    }

    func run() async {
        world.record(
            .producer(process: client.name, acks: .all, isIdempotent: true, isOrdered: false)
        )
        while isRunning, await initialize() {
            while isRunning, await transact() { await client.rest(upTo: plan.pace) }
        }
        crash()
        hasEnded = true
    }

    private func record(_ event: TransactionEvent) { world.record(.transaction(event)) }

    private func chance(oneIn count: Int) -> Bool { client.generator.chance(1, in: count) }

    private func initialize() async -> Bool {
        record(.initialize(.invoke, process: client.name, transactionalID: application.id))
        let lostResponses = main.lostResponses
        initializationsSeen = application.initializationsEnded + 1
        application.beginInitialization()
        let outcome = await requests.initialize(via: main)
        application.endInitialization(isCompleted: main.lostResponses == lostResponses)
        switch outcome {
        case .done(let response):
            record(.initialize(.ok, process: client.name, transactionalID: application.id))
            requests.producer = ProducerIdentity(
                id: response.producerId,
                epoch: response.producerEpoch
            )
            application.initialized(producerID: response.producerId)
            input = nil
            return true
        case .refused(let error, _):
            // A new instance fences others, and only the initial feature level may refuse it.
            let isExpected =
                requests.producer == nil
                ? world.faults.contains(.upgrades) : Self.fencingErrors.contains(error)
            if !isExpected { world.report(.wrongResponse, "\(client.name) initializes: \(error)") }
            return false
        case .unknown: return false
        }
    }

    // MARK: One transaction

    /// Returns whether the next transaction can do without an InitProducerId.
    private func transact() async -> Bool {
        guard let consumed = await consume() else { return true }
        record(.begin(process: client.name))
        began = client.loop.clock.monotonicNanoseconds
        let lostResponses = main.lostResponses
        var ending: Ending = chance(oneIn: 3) ? (chance(oneIn: 2) ? .abort : .abandon) : .commit
        var isWritten = await write()
        if isWritten, !consumed.isEmpty { isWritten = await send(offsets: consumed) }
        if !isWritten { ending = .abort }
        sendDuplicate()
        // Long enough for a timeout, a successor, a flush or a cleaning to meet the transaction.
        if chance(oneIn: 6) {
            await client.pause(upTo: .milliseconds(chance(oneIn: 2) ? 300 : 2_000))
        }
        guard !main.isClosed else { return false }
        if ending == .abandon { await beginLateWrite(consumed) }
        let isEnded = ending == .commit ? await commit() : await abort(isChecked: isWritten)
        if ending != .commit || chance(oneIn: 3) { input = nil }
        let isCompleted = isWritten && ending != .abandon && main.lostResponses == lostResponses
        return isEnded && (plan.version == .v2 || isCompleted)
    }

    /// The offsets of the input that the next transaction covers; `nil` if it cannot begin yet.
    private func consume() async -> Range<Int64>? {
        guard let partition = application.input else { return 0..<0 }
        if input == nil {
            guard let offset = await main.stableOffset(group: application.id, of: partition) else {
                return nil
            }
            input = PartitionReader(client.name, client, of: partition, from: max(0, offset))
        }
        guard let input else { return nil }
        let from = input.position
        _ = await input.poll(waitMilliseconds: 0, maxBytes: 1)
        return from..<input.position
    }

    private func write() async -> Bool {
        let partitions = application.outputs.shuffled(using: &client.generator)
        for partition in partitions.prefix(1 + client.generator.below(partitions.count)) {
            guard await add(partition), let producer = requests.producer else { return false }
            let count = chance(oneIn: 3) ? 3 : 1
            let pipeline = (0..<count).map { _ in batches.next(for: partition, as: producer) }
            guard await produce(pipeline) else { return false }
        }
        return true
    }

    private func add(_ partition: TopicPartition) async -> Bool {
        guard plan.version == .v1 else { return true }
        return accept(await requests.add(partition, via: main), "AddPartitionsToTxn") != nil
    }

    /// Sends all batches at once, and then in order those that were not acknowledged.
    private func produce(_ pipeline: [Batch]) async -> Bool {
        let (requests, main) = (requests, main)
        let attempts = pipeline.map { batch in
            Task(executorPreference: client.loop) {
                let outcome = await requests.produce(
                    batch.records,
                    to: batch.topicPartition,
                    via: main,
                    attempts: 1
                )
                if case .done(let response) = outcome { return Optional(response) }
                return nil
            }
        }
        var responses: [ProduceResponse?] = []
        for attempt in attempts { responses.append(await attempt.value) }
        for (batch, first) in zip(pipeline, responses) {
            remember {
                _ = await requests.produce(
                    batch.records,
                    to: batch.topicPartition,
                    via: $0,
                    attempts: 1
                )
            }
            var response = first
            if response == nil {
                let outcome = await requests.produce(
                    batch.records,
                    to: batch.topicPartition,
                    via: main
                )
                response = accept(outcome, "Produce to \(batch.topicPartition)")
            }
            guard let response else { return false }
            batches.acknowledge(batch, response)
        }
        return true
    }

    private func send(offsets: Range<Int64>) async -> Bool {
        guard let partition = application.input else { return true }
        let (requests, group, end) = (requests, application.id, offsets.upperBound)
        if plan.version == .v1 {
            let outcome = await requests.add(group: group, via: main)
            guard accept(outcome, "AddOffsetsToTxn") != nil else { return false }
        }
        record(.offsets(process: client.name, group: group, partition, consumed: offsets))
        remember {
            _ = await requests.commit(
                offset: end,
                of: partition,
                group: group,
                via: $0,
                attempts: 1
            )
        }
        let outcome = await requests.commit(offset: end, of: partition, group: group, via: main)
        return accept(outcome, "TxnOffsetCommit") != nil
    }

    private func commit() async -> Bool {
        record(.commit(.invoke, process: client.name))
        let outcome = await end(.commit)
        switch outcome {
        case .done:
            record(.commit(.ok, process: client.name))
            world.counts.transactions += 1
        case .refused(_, isCertain: true): record(.commit(.fail, process: client.name))
        case .refused, .unknown: record(.commit(.unknown, process: client.name))
        }
        return accept(outcome, "EndTxn (commit)") != nil
    }

    /// After a failed write the coordinator may know of no transaction, and may refuse its abort.
    private func abort(isChecked: Bool) async -> Bool {
        let outcome = await end(.abort)
        if !isChecked, case .refused(let error, _) = outcome, Self.fencingErrors.contains(error) {
            return false
        }
        return accept(outcome, "EndTxn (abort)") != nil
    }

    private func end(
        _ result: TransactionMarker.Outcome
    ) async -> RetryingClient.Outcome<EndTxnResponse> {
        let ending = requests
        remember { _ = await ending.end(result, via: $0, attempts: 1) }
        let outcome = await ending.end(result, via: main)
        if plan.version == .v2, case .done(let response) = outcome {
            requests.producer = ProducerIdentity(
                id: response.producerId,
                epoch: response.producerEpoch
            )
        }
        return outcome
    }

    /// Returns the response, and reports a refusal that is no fencing error or has no cause.
    private func accept<Response>(
        _ outcome: RetryingClient.Outcome<Response>,
        _ request: String
    ) -> Response? {
        switch outcome {
        case .done(let response): return response
        case .unknown: return nil
        case .refused(let error, _):
            let age = client.loop.clock.monotonicNanoseconds - began
            // A drifting clock is up to a tenth fast.
            let mayHaveTimedOut =
                world.clocks != .right
                || age > .milliseconds(Int64(plan.timeoutMilliseconds)) * 9 / 10
            let hasCause = mayHaveTimedOut || application.mayHaveFenced(since: initializationsSeen)
            if !hasCause || !Self.fencingErrors.contains(error) {
                let producer = requests.producer?.description ?? "no producer"
                world.report(
                    .wrongResponse,
                    "\(client.name) (\(producer)) gets \(error) for \(request)"
                )
            }
            return nil
        }
    }

    // MARK: Requests that come late

    /// Starts a write that races the abort of its transaction, or arrives well after it.
    private func beginLateWrite(_ consumed: Range<Int64>) async {
        let partition = application.outputs[client.generator.below(application.outputs.count)]
        guard await add(partition), let producer = requests.producer else { return }
        let (requests, side, group) = (requests, side, application.id)
        let write: Duplicate
        if let input = application.input, !consumed.isEmpty, chance(oneIn: 3) {
            // An offset that no committed transaction has.
            let end = consumed.upperBound + 1_000_000
            write = {
                _ = await requests.commit(
                    offset: end,
                    of: input,
                    group: group,
                    via: $0,
                    attempts: 1
                )
            }
        } else {
            let batch = batches.next(for: partition, as: producer).records
            write = { _ = await requests.produce(batch, to: partition, via: $0, attempts: 1) }
        }
        let delay = Int64.milliseconds([1, 5, 30, 200][client.generator.below(4)])
        Task(executorPreference: client.loop) {
            await side.client.pause(upTo: delay)
            await write(side)
        }
        await client.pause(upTo: .milliseconds(3))
    }

    private func remember(_ duplicate: @escaping Duplicate) {
        if duplicates.count == Self.maxDuplicates { duplicates.removeFirst() }
        duplicates.append((requests.producer, duplicate))
    }

    /// Repeats a request of an earlier epoch, as a network that delayed one of its attempts would.
    private func sendDuplicate() {
        let stale = duplicates.filter { $0.producer != requests.producer }
        guard !stale.isEmpty, chance(oneIn: 3) else { return }
        let (duplicate, side) = (stale[client.generator.below(stale.count)].send, side)
        Task(executorPreference: client.loop) { await duplicate(side) }
    }
}
