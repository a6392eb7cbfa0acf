import Admin
import Bytes
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeClient
import NodeCore
import Platform

/// Reads committed records from given offsets on, for one response.
///
/// While there are none it waits at all leaders at once, so a waiting request sends nothing.
struct PartitionReader {
    /// What a read has found besides its records.
    struct Outcome {
        /// The partitions whose logs do not have their positions.
        var outOfRange: [TopicPartition] = []
        /// Why some partition could not be read in the end; it may have records.
        var failure: ProxyError?
    }

    private typealias Fetched = Result<[(TopicPartition, FetchResponse.PartitionData)], ClientError>

    /// The first response of several leaders.
    private final class Race: @unchecked Sendable {
        // Unchecked: confined to the first event loop.
        let over = Cancellation()
        private(set) var winner: Fetched?

        func finish(with fetched: Fetched, on loop: EventLoop) {
            loop.preconditionInEventLoop()
            if !over.isCancelled { winner = fetched }
            over.cancel()
        }
    }

    static let defaultBytes = 1 << 20
    /// How long a read goes on beyond its wait, through markers and aborted records.
    private static let longestSkip = Nanoseconds.seconds(20)

    let call: ProxyCall
    let renderer: RecordRenderer
    /// The next offset of each partition.
    private(set) var positions: [TopicPartition: Int64]
    private let fetchBytes: Int

    init(
        _ format: RecordFormat,
        from positions: [TopicPartition: Int64],
        maxBytes: Int64?,
        for call: ProxyCall
    ) {
        let bytes = Int(min(maxBytes ?? Int64(Self.defaultBytes), Int64(ProxyLimits.responseBytes)))
        (self.call, self.positions, fetchBytes) = (call, positions, max(bytes, 16 << 10))
        renderer = RecordRenderer(format, maxBytes: bytes, for: call)
    }

    /// Returns once there are records or a position is out of range, or after `wait`.
    mutating func read(
        within wait: Nanoseconds,
        in frame: inout some RecordRenderer.Frame
    ) async throws -> Outcome {
        let deadline = call.now + wait
        var maxWait: Nanoseconds = 0
        var hasFailed = false
        while true {
            let (before, began) = (positions, call.now)
            var outcome = Outcome()
            for fetched in await fetch(waiting: maxWait) {
                try await take(fetched, &outcome, &frame)
            }
            call.node.metrics.delivered.increment(by: renderer.count)
            // A wait ends with the first response, so only a round without one shows a recovery.
            hasFailed = outcome.failure != nil || (hasFailed && maxWait > 0)
            let isSkipping = positions != before && call.now < deadline + Self.longestSkip
            guard renderer.count == 0, outcome.outOfRange.isEmpty, !call.departure.isCancelled,
                isSkipping || call.now < deadline || (hasFailed && outcome.failure == nil)
            else { return outcome }
            // A leader responds early to a client that is over its quota, and during an election.
            if !isSkipping, maxWait > 0, call.now - began < RetryWindow.backoff {
                await call.pause()
            }
            maxWait = isSkipping ? 0 : max(0, deadline - call.now)
        }
    }

    private mutating func take(
        _ fetched: Fetched,
        _ outcome: inout Outcome,
        _ frame: inout some RecordRenderer.Frame
    ) async throws {
        func note(_ error: any Error) throws {
            outcome.failure = ProxyError(error)
            // Records that are rendered are delivered, and the next request meets the error first.
            if outcome.failure?.isTransient == false, renderer.count == 0 { throw error }
        }
        if case .failure(let error) = fetched { try note(error) }
        for (partition, data) in (try? fetched.get()) ?? [] {
            guard let position = positions[partition] else { continue }
            if data.errorCode == ErrorCode.offsetOutOfRange.rawValue {
                outcome.outOfRange.append(partition)
                continue
            }
            do {
                try ClientError.check(data.errorCode, "partition \(partition)")
                guard let bytes = data.records?.count, bytes > 0 else { continue }
                try call.reserve(bytes)
                defer { call.exchange.release(bytes) }
                let records = FetchedRecords(data, of: partition, in: position..<Int64.max)
                positions[partition] = try await renderer.append(records, of: partition, in: &frame)
            } catch {
                positions[partition] = renderer.resumption(of: partition) ?? position
                try note(error)
            }
        }
    }

    /// The responses of all leaders without a wait, and otherwise the first.
    private func fetch(waiting maxWait: Nanoseconds) async -> [Fetched] {
        let byLeader = Dictionary(grouping: call.node.rotated(positions.keys.sorted())) {
            call.leader(of: $0).flatMap { call.node.cluster.isLive($0) ? $0 : nil }
        }
        let leaderless = (byLeader[nil] ?? []).prefix(1).map {
            Fetched.failure(.refused(.leaderNotAvailable, "partition \($0)"))
        }
        let leaders = call.node.rotated(byLeader.keys.compactMap(\.self).sorted())
        let wait = leaderless.isEmpty ? maxWait : min(maxWait, .milliseconds(250))
        let requests = leaders.map {
            ($0, request(byLeader[$0] ?? [], bytes: fetchBytes / leaders.count, wait: wait))
        }
        guard wait > 0, leaders.count > 1 else {
            let all = await call.loop.mapInTasks(requests) { [call] in
                await Self.send($0.1, to: $0.0, call, unless: call.departure)
            }
            return all + leaderless
        }
        let (race, done, end) = (Race(), Signal(), call.now + wait)
        race.over.onCancel { done.fire() }
        let watch = call.departure.onCancel { race.over.cancel() }
        defer { call.departure.forget(watch) }
        for (leader, request) in requests {
            Task(executorPreference: call.loop) { [call] in
                let fetched = await Self.send(request, to: leader, call, unless: race.over)
                // A leader that fails at once must not keep the others from responding.
                let hasRecords =
                    (try? fetched.get())?.contains { $0.1.records?.isEmpty == false } ?? false
                if !hasRecords, !race.over.isCancelled, call.now < end { await call.pause() }
                race.finish(with: fetched, on: call.loop)
            }
        }
        await done.wait()
        return (race.winner.map { [$0] } ?? []) + leaderless
    }

    private static func send(
        _ request: FetchRequest,
        to leader: NodeID,
        _ call: ProxyCall,
        unless cancellation: Cancellation
    ) async -> Fetched {
        do throws(ClientError) {
            let timeout = Nanoseconds.milliseconds(Int64(request.maxWaitMs)) + .seconds(10)
            // Later versions name topics by id.
            let response = try await call.client(for: .fetch).call(
                request,
                version: 12,
                at: leader,
                timeout: timeout,
                unless: cancellation
            )
            try ClientError.check(response.errorCode, "Fetch")
            return .success(
                response.responses.flatMap { topic in
                    topic.partitions.map {
                        (TopicPartition(topic: topic.topic, partition: $0.partitionIndex), $0)
                    }
                }
            )
        } catch {
            return .failure(error)
        }
    }

    private func request(
        _ partitions: [TopicPartition],
        bytes: Int,
        wait: Nanoseconds
    ) -> FetchRequest {
        var request = FetchRequest(
            partitions.map { ($0, positions[$0] ?? 0) },
            partitionBytes: Int32(bytes)
        )
        (request.minBytes, request.maxBytes, request.isolationLevel) = (1, Int32(bytes), 1)
        request.maxWaitMs = Int32(wait.millisecondsRoundedUp.rawValue)
        return request
    }
}
