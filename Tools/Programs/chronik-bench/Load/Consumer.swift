import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// One consumer: fetches its partitions from all their leaders at once.
///
/// A partition belongs to the fetcher of its leader. After a retriable failure it is unassigned
/// until the metadata has been read again, while the other partitions go on.
final class Consumer: @unchecked Sendable {
    // Unchecked: confined to the context's loop.
    private struct Position {
        let partition: Int32
        var next: Int64
        /// The offset at which reading stops.
        let end: Int64
        var retry = RetryWindow()
        /// Why the partition's last fetch failed.
        var failure: ClientError?
        /// The fetcher that the partition belongs to.
        var owner: ObjectIdentifier?
    }

    private final class Fetcher: @unchecked Sendable {
        // Unchecked: confined to the consumer's loop.
        let address: SocketAddress
        var connection: SocketConnection?
        /// Indexes into `positions`.
        var slots: [Int] = []
        var session = FetchSession()

        init(_ address: SocketAddress) { self.address = address }
    }

    private let plan: ConsumePlan
    private let context: LoadContext
    private let repeatsAnother: Bool
    private var positions: [Position]
    private let slotOfPartition: [Int32: Int]
    private var fetchers: [Fetcher] = []
    private var unassigned: [Int]
    private var isStopped = false
    private let wakeup = Wakeup()

    init(number: Int, _ plan: ConsumePlan, _ context: LoadContext) {
        self.plan = plan
        self.context = context
        repeatsAnother = number >= plan.layout.partitionCount
        let positions = plan.partitions(of: number)
            .map { Position(partition: $0, next: plan.starts[$0] ?? 0, end: plan.ends[$0] ?? .max) }
            .filter { $0.next < $0.end }
        self.positions = positions
        slotOfPartition = Dictionary(zip(positions.map(\.partition), positions.indices)) { $1 }
        unassigned = Array(positions.indices)
    }

    /// Connects to the leaders, and opens the sessions of a round trip, before the measurement
    /// begins.
    func prepare() async throws(ClientError) {
        for fetcher in assign() {
            do {
                let connection = try await connection(of: fetcher)
                guard plan.measuresEndToEnd else { continue }
                try await fetch(fetcher, through: connection, waitMilliseconds: 0)
            } catch {
                // The fetcher connects again when it runs.
                guard error.isRetriable else { throw error }
            }
        }
    }

    /// Returns when its partitions are read or given up, or when it is stopped.
    func run() async {
        for fetcher in fetchers { start(fetcher) }
        while !isStopped, !(fetchers.isEmpty && unassigned.isEmpty) {
            guard !unassigned.isEmpty else {
                await wakeup.wait()
                continue
            }
            await context.leaders.refresh()
            guard plan.progress.isUnfinished else { return stop() }
            for fetcher in assign() { start(fetcher) }
        }
    }

    func stop() {
        isStopped = true
        for fetcher in fetchers { fetcher.connection?.close() }
        wakeup.signal()
    }

    /// Stops, and reports the partitions that cannot be read at this moment.
    func timeIsOver() {
        guard !isStopped else { return }
        for position in positions {
            if let failure = position.failure { context.tally.fail(failure.reason, records: 0) }
        }
        stop()
    }

    // MARK: Leaders

    /// Hands the unassigned partitions to the fetchers of their leaders; returns the new fetchers.
    private func assign() -> [Fetcher] {
        let (slots, known) = (unassigned, fetchers.count)
        unassigned = []
        for slot in slots {
            let partition = positions[slot].partition
            guard let leader = context.leaders.leader(of: partition) else {
                failed(slot, .refused(.leaderNotAvailable, "partition \(partition)"))
                continue
            }
            let existing = fetchers.first { $0.address == leader }
            let fetcher = existing ?? Fetcher(leader)
            if existing == nil { fetchers.append(fetcher) }
            fetcher.slots.append(slot)
            fetcher.session.changed.append(slot)
            fetcher.session.forgotten.removeAll { $0 == slot }
            positions[slot].owner = ObjectIdentifier(fetcher)
        }
        return Array(fetchers[known...])
    }

    private func failed(_ slot: Int, _ error: ClientError) {
        guard !isStopped else { return }
        positions[slot].failure = error
        if error.isRetriable,
            positions[slot].retry.allowsRetry(
                at: MonotonicTime(context.now),
                timeout: plan.retryTimeout
            )
        {
            context.tally.retried(error.reason)
            unassigned.append(slot)
            wakeup.signal()
        } else {
            context.tally.fail(error.reason, records: 0)
        }
    }

    private func connection(of fetcher: Fetcher) async throws(ClientError) -> SocketConnection {
        if let connection = fetcher.connection { return connection }
        let connection = try await SocketConnection.connect(
            to: fetcher.address,
            .bench,
            on: context.loop,
            bufferBytes: min(plan.maxBytes, 1 << 20) + 4096
        )
        fetcher.connection = connection
        return connection
    }

    // MARK: Fetching

    private func start(_ fetcher: Fetcher) {
        _ = Task(executorPreference: context.loop) { await self.run(fetcher) }
    }

    private func run(_ fetcher: Fetcher) async {
        do throws(ClientError) {
            let connection = try await connection(of: fetcher)
            while !isStopped, !fetcher.slots.isEmpty, plan.progress.isUnfinished {
                try await fetch(fetcher, through: connection, waitMilliseconds: 500)
            }
        } catch {
            for slot in fetcher.slots { failed(slot, error) }
        }
        fetcher.connection?.close()
        fetchers.removeAll { $0 === fetcher }
        if plan.progress.isUnfinished { wakeup.signal() } else { stop() }
    }

    private func fetch(
        _ fetcher: Fetcher,
        through connection: SocketConnection,
        waitMilliseconds: Int32
    ) async throws(ClientError) {
        let sent = context.now
        // Topic ids would take the place of names from version 13 on.
        let version = try connection.version(of: FetchRequest.self, in: 4...12)
        var request = request(for: fetcher, version: version)
        request.maxWaitMs = waitMilliseconds
        let response = try await connection.call(request, version: version)
        let now = context.now
        let hadSession = fetcher.session.isOpen
        fetcher.session.advance(by: response)
        if hadSession, FetchSession.isLost(response.errorCode) {
            return context.tally.retried(ClientError.name(of: response.errorCode))
        }
        try ClientError.check(response.errorCode, "Fetch")
        var records = 0
        for partition in response.responses.flatMap(\.partitions) {
            guard let slot = slotOfPartition[partition.partitionIndex],
                positions[slot].owner == ObjectIdentifier(fetcher)
            else {
                throw .malformedResponse("partition \(partition.partitionIndex) was not fetched")
            }
            guard partition.errorCode == 0 else {
                release(slot, from: fetcher)
                failed(slot, .errorCode(partition.errorCode, "Fetch"))
                continue
            }
            let before = positions[slot].next
            records += try take(partition, into: &positions[slot], at: now)
            if positions[slot].next >= positions[slot].end {
                release(slot, from: fetcher)
            } else if positions[slot].next != before {
                fetcher.session.changed.append(slot)
            }
        }
        context.tally.requests += 1
        // An empty response took the maximum wait time, so its latency is not recorded.
        guard records > 0 else { return }
        context.tally.latency.record(now - sent)
        plan.progress.consumed(records)
    }

    private func release(_ slot: Int, from fetcher: Fetcher) {
        positions[slot].owner = nil
        fetcher.slots.removeAll { $0 == slot }
        fetcher.session.forgotten.append(slot)
    }

    /// Counts a partition's records and returns their number.
    private func take(
        _ partition: FetchResponse.PartitionData,
        into position: inout Position,
        at now: Int64
    ) throws(ClientError) -> Int {
        (position.retry, position.failure) = (RetryWindow(), nil)
        guard let bytes = partition.records?.joined() else { return 0 }
        let decoder = plan.measuresEndToEnd ? context.decoder : nil
        var scan = BatchScan(bytes, from: position.next, decoder: decoder)
        var records = 0
        while let batch = try scan.next() {
            records += batch.records
            context.tally.valueBytes += batch.valueBytes
            if let departure = batch.departure, plan.measuresEndToEnd {
                let times = plan.recordSpacing == nil ? 1 : batch.records
                let spacing = plan.recordSpacing ?? 0
                context.tally.endToEnd.record(now &- departure, times: times, fallingBy: spacing)
            }
        }
        context.tally.records += records
        if repeatsAnother { context.tally.repeatedRecords += records }
        position.next = scan.nextOffset
        return records
    }

    private func request(for fetcher: Fetcher, version: Int16) -> FetchRequest {
        let session = fetcher.session
        (fetcher.session.changed, fetcher.session.forgotten) = ([], [])
        var topic = FetchRequest.FetchTopic()
        topic.topic = plan.layout.topic
        topic.partitions = (session.isOpen ? session.changed : fetcher.slots).map {
            var partition = FetchRequest.FetchPartition()
            partition.partition = positions[$0].partition
            partition.fetchOffset = positions[$0].next
            partition.partitionMaxBytes = Int32(plan.maxPartitionBytes)
            return partition
        }
        var request = FetchRequest()
        request.replicaId = -1
        request.minBytes = 1
        request.maxBytes = Int32(plan.maxBytes)
        request.sessionEpoch = -1
        request.topics = topic.partitions.isEmpty ? [] : [topic]
        // A session for one partition would save nothing, and take a place in the broker's cache.
        if version >= 7, positions.count > 1 { session.stamp(&request) }
        if !session.isOpen {
            // The partition that was first goes last, so that a full response starves none.
            fetcher.slots.append(fetcher.slots.removeFirst())
        } else if !session.forgotten.isEmpty {
            var forgotten = FetchRequest.ForgottenTopic()
            forgotten.topic = plan.layout.topic
            forgotten.partitions = session.forgotten.map { positions[$0].partition }
            request.forgottenTopicsData = [forgotten]
        }
        return request
    }
}
