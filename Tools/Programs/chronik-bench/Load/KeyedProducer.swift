import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// An idempotent producer that sends what Kafka's Java producer sends for records with keys.
///
/// A leader's request leaves when its oldest record has lingered, and has a batch for every
/// partition with a record that is due. A partition whose batch fails waits for its other batches in
/// flight and for new metadata, and then repeats them unchanged; the other partitions go on.
final class KeyedProducer: @unchecked Sendable {
    // Unchecked: confined to the context's loop.
    /// Kafka's `max.request.size`.
    private static let maxRequestBytes = 1 << 20

    private struct Batch {
        /// The number of its first record in the partition.
        let first: Int
        let count: Int
        let departure: Int64
    }

    private struct Partition {
        /// The link that carries the partition's batches in flight.
        var link: Link?
        /// The records that have been put into batches.
        var batched = 0
        var inFlight: [Batch] = []
        /// Oldest first.
        var awaitingRetry: [Batch] = []
        var state = State.unassigned
        var retry = RetryWindow()
    }

    private enum State {
        case unassigned
        /// Sends one batch at a time: a broker accepts any sequence number from an unknown
        /// producer, so a batch that overtook a refused one would make that one a duplicate.
        case probing
        case streaming
    }

    private final class Link: @unchecked Sendable {
        // Unchecked: confined to the producer's loop.
        let connection: SocketConnection
        let version: Int16
        /// Holds the batches of the request that is being written.
        let buffer: ByteStorage
        let wakeup = Wakeup()
        var partitions: [Int] = []
        /// The index into `partitions` at which the next request begins.
        var cursor = 0
        var inFlight = Queue<(correlationID: Int32, batches: Int)>()

        init(_ connection: SocketConnection, version: Int16, bufferBytes: Int) {
            self.connection = connection
            self.version = version
            buffer = ByteStorage(capacity: bufferBytes)
        }
    }

    private let plan: ProducePlan
    private let load: KeyedPlan
    private let context: LoadContext
    private let pacer: Pacer
    private let template: BatchTemplate
    private let wakeup = Wakeup()
    private var identity: (id: Int64, epoch: Int16) = (-1, -1)
    private var partitions: [Partition]
    /// When each partition's next batch is due, or `Int64.max` while it can send none.
    private var dueTimes: [Int64]
    private var unassigned: [Int]
    private var links: [Link] = []
    private var start: Int64 = 0
    private var end = Int64.max
    private var hasGivenUp = false

    init(_ plan: ProducePlan, _ load: KeyedPlan, _ context: LoadContext, pacer: Pacer) {
        self.plan = plan
        self.load = load
        self.context = context
        self.pacer = pacer
        template = BatchTemplate(records: load.batchRecords, recordBytes: plan.recordBytes)
        partitions = Array(repeating: Partition(), count: load.partitions)
        dueTimes = Array(repeating: .max, count: load.partitions)
        unassigned = Array(0..<load.partitions)
        context.tally.batchBytes = template.maxBytes
    }

    /// Gets a producer id and connects to the leaders, so that no latency includes either.
    func prepare() async throws(ClientError) {
        identity = try await context.leaders.cluster.newProducerIdentity()
        for link in await assign() { startReceiving(on: link) }
    }

    /// Returns when every record is acknowledged, or one has failed for good.
    func run(from start: Int64) async {
        self.start = start
        end = load.duration.map { start + $0 } ?? .max
        _ = await pacer.sleep(until: start)
        for index in partitions.indices { reschedule(index) }
        for link in links { startSending(on: link) }
        while !isFinished {
            guard !unassigned.isEmpty else {
                await wakeup.wait()
                continue
            }
            await context.leaders.refresh()
            for link in await assign() {
                startReceiving(on: link)
                startSending(on: link)
            }
        }
        for link in links { link.connection.close() }
    }

    private var isFinished: Bool {
        let sent = context.tally.sentRecords
        return hasGivenUp
            || (sent == context.tally.records && (sent == load.records || context.now >= end))
    }

    // MARK: Leaders

    /// Gives the unassigned partitions to their leaders' links; returns the new links.
    private func assign() async -> [Link] {
        var unreachable: [SocketAddress: ClientError] = [:]
        var added: [Link] = []
        for index in unassigned where partitions[index].inFlight.isEmpty {
            guard let leader = context.leaders.leader(of: Int32(index)) else {
                failed(index, .refused(.leaderNotAvailable, "partition \(index)"))
                continue
            }
            var link = links.first { $0.connection.address == leader && $0.connection.isOpen }
            if link == nil, unreachable[leader] == nil {
                do {
                    let new = try await connect(to: leader)
                    links.append(new)
                    added.append(new)
                    link = new
                } catch {
                    unreachable[leader] = error
                }
            }
            if let link {
                (partitions[index].link, partitions[index].state) = (link, .probing)
                link.partitions.append(index)
                link.wakeup.signal()
                reschedule(index)
            } else if let error = unreachable[leader] {
                failed(index, error)
            }
        }
        unassigned = partitions.indices.filter { partitions[$0].state == .unassigned }
        return added
    }

    private func connect(to address: SocketAddress) async throws(ClientError) -> Link {
        let connection = try await SocketConnection.connect(to: address, .bench, on: context.loop)
        do {
            // Later versions name topics by id.
            let version = try connection.version(of: ProduceRequest.self, in: 3...12)
            let bytes = max(Self.maxRequestBytes, template.maxBytes)
            return Link(connection, version: version, bufferBytes: bytes)
        } catch {
            connection.close()
            throw error
        }
    }

    /// Unassigns the partition from its link, or ends the run if it may not be retried.
    private func failed(_ index: Int, _ error: ClientError) {
        guard !isFinished else { return }
        defer { wakeup.signal() }
        guard error.isRetriable,
            partitions[index].retry.allowsRetry(
                at: MonotonicTime(context.now),
                timeout: plan.retryTimeout
            )
        else {
            hasGivenUp = true
            let records = context.tally.sentRecords - context.tally.records
            return context.tally.fail(error.reason, records: records)
        }
        context.tally.retried(error.reason)
        guard partitions[index].state != .unassigned else { return }
        partitions[index].state = .unassigned
        partitions[index].link?.partitions.removeAll { $0 == index }
        unassigned.append(index)
    }

    // MARK: Sending

    private func reschedule(_ index: Int) {
        var due: Int64?
        if partitions[index].state == .streaming || partitions[index].inFlight.isEmpty {
            let isRetry = !partitions[index].awaitingRetry.isEmpty
            due = isRetry ? 0 : load.due(partitions[index].batched, of: index)
        }
        dueTimes[index] = due.map { start + $0 } ?? .max
    }

    private func startSending(on link: Link) {
        _ = Task(executorPreference: context.loop) { await self.send(on: link) }
    }

    private func send(on link: Link) async {
        while link.connection.isOpen {
            guard !isFinished else { return wakeup.signal() }
            let oldest = link.inFlight.count < plan.inFlight ? oldestDueTime(on: link) : .max
            let now = context.now
            if oldest == .max {
                await link.wakeup.wait()
            } else if now < oldest + load.delay {
                // A retry must not wait for the next record, which may be far away.
                let moment = min(oldest + load.delay, now + RetryWindow.backoff.rawValue)
                if await pacer.sleep(until: moment) {
                    context.tally.lateness.record(context.now - moment)
                }
            } else {
                await write(takeBatches(for: link, at: now), to: link)
            }
        }
    }

    private func oldestDueTime(on link: Link) -> Int64 {
        let dueTimes = dueTimes
        return link.partitions.reduce(.max) { min($0, dueTimes[$1]) }
    }

    /// Begins where the last request was full, so that no partition starves.
    private func takeBatches(
        for link: Link,
        at now: Int64
    ) -> [ProduceRequest.PartitionProduceData] {
        let (candidates, dueTimes) = (link.partitions, dueTimes)
        var variables = ProduceTemplate.Variables(
            correlationID: 0,
            partition: 0,
            wallMilliseconds: context.loop.clock.wallMilliseconds,
            departure: 0
        )
        (variables.producerID, variables.producerEpoch) = identity
        var taken: [ProduceRequest.PartitionProduceData] = []
        var (used, cursor) = (0, link.cursor)
        for _ in candidates.indices {
            if cursor >= candidates.count { cursor = 0 }
            let index = candidates[cursor]
            if dueTimes[index] <= now {
                guard used + template.maxBytes <= link.buffer.capacity else { break }
                if let batch = nextBatch(of: index, due: dueTimes[index], at: now) {
                    variables.departure = batch.departure
                    variables.baseSequence = Int32(batch.first & Int(Int32.max))
                    let bytes = template.write(
                        records: batch.count,
                        variables,
                        into: link.buffer,
                        at: used
                    )
                    used += bytes.count
                    var data = ProduceRequest.PartitionProduceData()
                    (data.index, data.records) = (Int32(index), ByteRope(bytes))
                    taken.append(data)
                }
            }
            cursor += 1
        }
        link.cursor = cursor
        return taken
    }

    /// `nil` once the time for new batches is over.
    private func nextBatch(of index: Int, due: Int64, at now: Int64) -> Batch? {
        let batch: Batch
        if !partitions[index].awaitingRetry.isEmpty {
            batch = partitions[index].awaitingRetry.removeFirst()
        } else if now < end {
            let first = partitions[index].batched
            let count = load.count(from: first, of: index, age: now - due)
            batch = Batch(first: first, count: count, departure: load.hasRate ? due : now)
            partitions[index].batched += count
            context.tally.sentRecords += count
        } else {
            dueTimes[index] = .max
            return nil
        }
        partitions[index].inFlight.append(batch)
        reschedule(index)
        return batch
    }

    private func write(_ batches: [ProduceRequest.PartitionProduceData], to link: Link) async {
        guard !batches.isEmpty else { return }
        var topic = ProduceRequest.TopicProduceData()
        (topic.name, topic.partitionData) = (plan.layout.topic, batches)
        var request = ProduceRequest()
        (request.acks, request.timeoutMs, request.topicData) = (-1, 30_000, [topic])
        let id = link.connection.nextCorrelationID()
        if link.inFlight.isEmpty { link.connection.setTimeout(ClientSettings.bench.requestTimeout) }
        // Recorded before the write, because the response may arrive before the write returns.
        link.inFlight.append((id, batches.count))
        do {
            let clientID = ClientSettings.bench.clientID
            try await link.connection.write(
                request.frame(version: link.version, correlationID: id, clientID: clientID)
            )
        } catch {
            // The receiver then fails the batches in flight.
            link.connection.close()
        }
    }

    // MARK: Responses

    private func startReceiving(on link: Link) {
        _ = Task(executorPreference: context.loop) { await self.receive(on: link) }
    }

    private func receive(on link: Link) async {
        let failure: ClientError
        do {
            while let frame = try await link.connection.receive() {
                try take(frame, on: link)
                link.wakeup.signal()
            }
            failure = link.connection.closedError()
        } catch {
            failure = error
        }
        link.connection.close()
        links.removeAll { $0 === link }
        for index in partitions.indices where partitions[index].link === link {
            for batch in partitions[index].inFlight { retryLater(batch, of: index) }
            partitions[index].inFlight = []
            failed(index, failure)
        }
        link.wakeup.signal()
        wakeup.signal()
    }

    private func take(_ frame: ByteSlice, on link: Link) throws(ClientError) {
        guard let request = link.inFlight.popFirst() else {
            throw .malformedResponse("a response to no request")
        }
        let response = try ProduceRequest.response(
            in: frame,
            version: link.version,
            correlationID: request.correlationID
        )
        let results = response.responses.first?.partitionResponses ?? []
        guard results.count == request.batches else {
            throw .malformedResponse("\(results.count) results for \(request.batches) batches")
        }
        let timeout = ClientSettings.bench.requestTimeout
        link.connection.setTimeout(link.inFlight.isEmpty ? nil : timeout)
        context.tally.requests += 1
        let now = context.now
        for result in results {
            let index = Int(result.index)
            guard partitions.indices.contains(index), !partitions[index].inFlight.isEmpty else {
                throw .malformedResponse("partition \(index) was not produced to")
            }
            finish(partitions[index].inFlight.removeFirst(), of: index, result.errorCode, at: now)
            reschedule(index)
        }
    }

    private func finish(_ batch: Batch, of index: Int, _ code: Int16, at now: Int64) {
        if code == 0 || code == ErrorCode.duplicateSequenceNumber.rawValue {
            let latency = now - batch.departure
            context.tally.latency.record(latency, times: batch.count, fallingBy: load.spacing)
            context.tally.records += batch.count
            context.tally.valueBytes += batch.count * plan.recordBytes
            guard partitions[index].awaitingRetry.isEmpty else { return }
            partitions[index].retry = RetryWindow()
            if partitions[index].state == .probing { partitions[index].state = .streaming }
            return
        }
        // The broker refuses what follows a failed batch as out of order.
        let followsFailure = partitions[index].awaitingRetry.contains { $0.first < batch.first }
        retryLater(batch, of: index)
        if !followsFailure { failed(index, .errorCode(code, "Produce")) }
    }

    private func retryLater(_ batch: Batch, of index: Int) {
        partitions[index].awaitingRetry.append(batch)
        partitions[index].awaitingRetry.sort { $0.first < $1.first }
    }
}
