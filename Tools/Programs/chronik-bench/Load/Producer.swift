import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// One producer: sends batches to its partitions in turn, over one connection per leader.
///
/// After a retriable failure it sends nothing new until every request in flight has ended and the
/// failed batches are sent again, oldest first. Routes change only then, so the batches of a
/// partition are never in flight to two brokers, and keep the order of their sequence numbers.
final class Producer: @unchecked Sendable {
    // Unchecked: confined to the context's loop.
    private struct Batch {
        /// The index among this producer's batches, from 0.
        let number: Int
        /// Index into `partitions`.
        let slot: Int
        var variables: ProduceTemplate.Variables
        var retry = RetryWindow()
    }

    private final class Link: @unchecked Sendable {
        // Unchecked: confined to the producer's loop.
        let connection: SocketConnection
        let version: Int16
        let template: ProduceTemplate
        /// Oldest first, as the responses come.
        var inFlight = Queue<Batch>()

        init(_ connection: SocketConnection, version: Int16, template: ProduceTemplate) {
            self.connection = connection
            self.version = version
            self.template = template
        }
    }

    /// The index among all producers, from 0.
    let number: Int
    private let plan: ProducePlan
    private let context: LoadContext
    private let partitions: [Int32]
    private var sequences: [Int32]
    private var identity: (id: Int64, epoch: Int16) = (-1, -1)

    /// Per partition, its leader's link or the reason why there is none.
    private var routes: [Result<Link, ClientError>] = []
    private var links: [Link] = []
    private var templates: [Int16: ProduceTemplate] = [:]
    private var inFlight = 0
    private var awaitingRetry: [Batch] = []
    private let wakeup = Wakeup()
    private let requestTimeout = ClientSettings.bench.requestTimeout

    /// Batches sent for the first time.
    private(set) var sentBatches = 0
    /// Set once retrying has failed: every further batch would wait as long, to no purpose.
    private var hasGivenUp = false

    init(number: Int, _ plan: ProducePlan, _ context: LoadContext) {
        self.number = number
        self.plan = plan
        self.context = context
        partitions = plan.partitions(of: number)
        sequences = Array(repeating: 0, count: partitions.count)
    }

    /// Connects to the leaders and gets a producer id, so that no latency includes either.
    func prepare() async throws(ClientError) {
        try await context.leaders.cluster.retrying(for: ClusterClient.setupTimeout) {
            () async throws(ClientError) in
            if !routes.isEmpty { await context.leaders.refresh() }
            await route()
            for route in routes { _ = try route.get() }
        }
        guard plan.isIdempotent else { return }
        identity = try await context.leaders.cluster.newProducerIdentity()
    }

    // MARK: Sending

    /// Waits until a new batch may be sent; false if the producer has given up.
    func waitForSlot() async -> Bool {
        // A broker accepts any sequence number from an unknown producer. If a partition's second
        // batch overtook a refused first one, the first could never be retried.
        let endsFirstRound = plan.isIdempotent && sentBatches == partitions.count
        await wait(forFewerThan: endsFirstRound ? 1 : plan.inFlight)
        return !hasGivenUp
    }

    /// Retries failed batches until shortly before `departure`, which the caller's pacer then
    /// meets.
    func retryFailures(until departure: Int64) async {
        while inFlight > 0 || !awaitingRetry.isEmpty {
            let spare = departure - context.now - RetryWindow.backoff.rawValue
            guard spare > 0 else { return }
            guard inFlight > 0 else {
                await retry()
                continue
            }
            let timer = context.loop.schedule(after: spare) { [wakeup] in wakeup.signal() }
            await wakeup.wait()
            timer.cancel()
        }
    }

    func sendNext(departure: Int64) async {
        // Producers start at different partitions, so that few requests spread well too.
        let slot = (sentBatches + number) % partitions.count
        var variables = ProduceTemplate.Variables(
            correlationID: 0,
            partition: partitions[slot],
            wallMilliseconds: context.loop.clock.wallMilliseconds,
            departure: departure
        )
        if plan.isIdempotent {
            (variables.producerID, variables.producerEpoch) = identity
            variables.baseSequence = sequences[slot]
            sequences[slot] = RecordBatch.sequence(
                sequences[slot],
                plus: Int32(plan.recordsPerRequest)
            )
        }
        let batch = Batch(number: sentBatches, slot: slot, variables: variables)
        sentBatches += 1
        context.tally.sentRecords += plan.recordsPerRequest
        await send(batch)
    }

    /// Waits until every batch is acknowledged or has failed, and closes the connections.
    func finish() async {
        await wait(forFewerThan: 1)
        for link in links { link.connection.close() }
    }

    private func wait(forFewerThan limit: Int) async {
        while inFlight >= limit || !awaitingRetry.isEmpty {
            if inFlight > 0 { await wakeup.wait() } else { await retry() }
        }
    }

    private func retry() async {
        await context.leaders.refresh()
        await route()
        var batches = awaitingRetry.sorted { $0.number < $1.number }[...]
        awaitingRetry = []
        while awaitingRetry.isEmpty, let batch = batches.popFirst() { await send(batch) }
        awaitingRetry += batches
    }

    private func send(_ batch: Batch) async {
        var batch = batch
        let link: Link
        let request: ByteRope
        do throws(ClientError) {
            link = try routes[batch.slot].get()
            guard link.connection.isOpen else { throw link.connection.closedError() }
            batch.variables.correlationID = link.connection.nextCorrelationID()
            request = try link.template.request(batch.variables)
            context.tally.batchBytes = link.template.batchBytes
            if link.inFlight.isEmpty { link.connection.setTimeout(requestTimeout) }
        } catch {
            return failed(batch, error)
        }
        // Recorded before the write, because the response may arrive before the write returns.
        if plan.acks != 0 {
            link.inFlight.append(batch)
            inFlight += 1
        }
        do {
            try await link.connection.write(request)
            guard plan.acks == 0 else { return }
            link.connection.setTimeout(nil)
            succeeded(batch)
        } catch {
            // The receiver then fails the batches in flight.
            link.connection.close()
            if plan.acks == 0 { failed(batch, error) }
        }
    }

    // MARK: Routes

    /// Updates the routes from the cached leaders; call it only while nothing is in flight.
    private func route() async {
        var found: [SocketAddress: Result<Link, ClientError>] = [:]
        var used: [Link] = []
        routes = []
        for partition in partitions {
            guard let leader = context.leaders.leader(of: partition) else {
                routes.append(.failure(.refused(.leaderNotAvailable, "partition \(partition)")))
                continue
            }
            if found[leader] == nil {
                do {
                    let link = try await link(to: leader)
                    used.append(link)
                    found[leader] = .success(link)
                } catch {
                    found[leader] = .failure(error)
                }
            }
            if let route = found[leader] { routes.append(route) }
        }
        for link in links where !used.contains(where: { $0 === link }) { link.connection.close() }
        links = used
    }

    private func link(to address: SocketAddress) async throws(ClientError) -> Link {
        let open = links.first { $0.connection.address == address && $0.connection.isOpen }
        if let open { return open }
        let connection = try await SocketConnection.connect(to: address, .bench, on: context.loop)
        do {
            // Later versions name topics by id.
            let version = try connection.version(of: ProduceRequest.self, in: 3...12)
            let link = Link(connection, version: version, template: try template(version))
            _ = Task(executorPreference: context.loop) { await self.receive(on: link) }
            return link
        } catch {
            connection.close()
            throw error
        }
    }

    private func template(_ version: Int16) throws(ClientError) -> ProduceTemplate {
        if let template = templates[version] { return template }
        let template = try plan.template(of: number, version: version)
        templates[version] = template
        return template
    }

    // MARK: Responses

    private func receive(on link: Link) async {
        let failure: ClientError
        do {
            while let frame = try await link.connection.receive() {
                if plan.acks != 0 { try take(frame, on: link) }
                wakeup.signal()
            }
            failure = link.connection.closedError()
        } catch {
            failure = error
        }
        link.connection.close()
        while let batch = link.inFlight.popFirst() {
            inFlight -= 1
            failed(batch, failure)
        }
        wakeup.signal()
    }

    private func take(_ frame: ByteSlice, on link: Link) throws(ClientError) {
        guard let batch = link.inFlight.first else {
            throw .malformedResponse("a response to no request")
        }
        let response = try ProduceRequest.response(
            in: frame,
            version: link.version,
            correlationID: batch.variables.correlationID
        )
        guard let code = response.responses.first?.partitionResponses.first?.errorCode else {
            throw .malformedResponse("a produce response without the partition")
        }
        link.inFlight.popFirst()
        inFlight -= 1
        link.connection.setTimeout(link.inFlight.isEmpty ? nil : requestTimeout)
        switch ErrorCode(rawValue: code) ?? .unknownServerError {
        case .none, .duplicateSequenceNumber: succeeded(batch)
        case .outOfOrderSequenceNumber where followsRetry(batch),
            .unknownProducerId where followsRetry(batch):
            context.tally.retried(ClientError.name(of: code))
            awaitingRetry.append(batch)
        default: failed(batch, .errorCode(code, "Produce"))
        }
    }

    /// Whether an earlier batch of the same partition is yet to be sent again.
    private func followsRetry(_ batch: Batch) -> Bool {
        awaitingRetry.contains { $0.slot == batch.slot && $0.number < batch.number }
    }

    private func succeeded(_ batch: Batch) {
        context.tally.latency.record(context.now - batch.variables.departure)
        context.tally.records += plan.recordsPerRequest
        context.tally.valueBytes += plan.recordsPerRequest * plan.recordBytes
        context.tally.requests += 1
    }

    private func failed(_ batch: Batch, _ error: ClientError) {
        var batch = batch
        if !hasGivenUp, error.isRetriable,
            batch.retry.allowsRetry(at: MonotonicTime(context.now), timeout: plan.retryTimeout)
        {
            context.tally.retried(error.reason)
            awaitingRetry.append(batch)
            return
        }
        context.tally.fail(error.reason, records: plan.recordsPerRequest)
        // A broker that refuses one batch for good may take the next.
        if case .errorCode = error, !error.isRetriable { return }
        hasGivenUp = true
    }
}
