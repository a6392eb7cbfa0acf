import Bytes
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import ServerDefaults

/// One client connection, pinned to an event loop.
///
/// A request starts when those before it have ended, so it sees their effects. Requests of a pipelined
/// API (``RequestRouter/isPipelined(_:)``) overlap with one another: each runs to its ordering point
/// (for a produce: the append) before the next is started. They may finish in any order; responses
/// leave in the order of the requests.
actor Connection: LoopActor, ResponseOwner {
    nonisolated let loop: EventLoop

    private let socket: Socket
    private let router: RequestRouter
    private let limits: ConnectionLimits
    private let client: ClientConnection
    private let frames: FrameReader
    private let cache = ConnectionCache()
    /// Created by the first request that arrives while the cluster has a quota.
    private var throttle: ConnectionThrottle?

    /// Responses not yet handed to the writer, in request order.
    private var slots: [PendingResponse] = []
    private var firstSlot = 0
    /// The ``PendingResponse`` of the last finished request, which the next request reuses.
    private var spareResponse: PendingResponse?
    private var inFlightBytes = 0
    /// The API of the requests in progress.
    private var activeAPI: Int16 = -1
    /// The latest request, which identifies a stalled client in the log.
    private var lastOrigin: RequestSummary?
    private var output: OutputQueue
    private var traffic: ConnectionTraffic
    private let openedMilliseconds: WallTime
    private var isEnding = false
    private static let requestsPerTurn = 16
    private var waitingWriter: UnsafeContinuation<Void, Never>?
    /// The paused reader, with the API of the request that it has read but not started, if any.
    private var waitingReader: (continuation: UnsafeContinuation<Void, Never>, api: Int16?)?
    private var stallTimer: LoopTimer?
    /// The number of stall checks that found the writer on the same chunk.
    private var stalledChecks = 0
    /// The number of stall checks that found the writer on the same responses.
    private var slowChecks = 0
    /// The number of consecutive stall checks that found the same large requests waiting while
    /// memory was exhausted.
    private var exhaustedChecks = 0
    /// The length of the request that has been read but not started.
    private var waitingBytes = 0

    /// Checks run once per second, so a stall has lasted at least two seconds.
    private static let checksOfAStall = 3
    /// A client that reads slowly but has not stalled keeps its share of a full pool for at least
    /// ten seconds.
    private static let checksOfASlowWrite = 11
    /// A request up to this length starts even while the node's memory is exhausted.
    private static let smallRequestBytes = 1 << 10
    /// Requests of at least this size must not wait for long while memory is exhausted.
    private static let largeRequestBytes = 64 << 10
    /// Applies while response memory is short: no request starts at this many unsent bytes, and a
    /// response up to this size is never refused.
    private static let smallOutputBytes = 64 << 10

    init(
        socket: Socket,
        loop: EventLoop,
        router: RequestRouter,
        limits: ConnectionLimits,
        client: ClientConnection
    ) {
        self.socket = socket
        self.loop = loop
        self.router = router
        self.limits = limits
        self.client = client
        output = OutputQueue(countedBy: router.budget)
        traffic = ConnectionTraffic(opened: loop.clock.monotonic)
        openedMilliseconds = loop.clock.wall
        frames = FrameReader(
            limit: limits.options.maxRequestBytes,
            countedBy: .init(budget: router.budget, loop: loop)
        )
    }

    /// Serves the connection until either side ends it.
    func serve() async {
        client.attach(to: self)
        socket.limitUnsentBytes(to: ConnectionLimits.socketQueueBytes)
        let writer = Task.immediate(executorPreference: loop) { await self.writeResponses() }
        var burst = (poll: loop.pollCount, requests: 0)
        let session = SaslSession(socket, frames: frames, client: client, router: router)
        let isAuthenticated = await session?.authenticate() ?? true
        do {
            while isAuthenticated, let frame = try await frames.next(from: socket) {
                let api: Int16 = frame.loadBigEndian(at: 0)
                if let session {
                    let admission = session.admit(api)
                    if admission == .renew, await renew(session, from: frame) { continue }
                    guard admission == .serve else { break }
                }
                if !mayStart(api) { await waitForTurn(of: frame, api) }
                var usage: RequestUsage?
                if let quotas = router.quotas, quotas.isActive {
                    usage = try await throttle(for: quotas).admit(frame, api) { !isEnding }
                }
                var isAdmitted = true
                if router.mustPassGate(api) { isAdmitted = await router.admit(frame, from: client) }
                while mustWaitToDecode(frame, api) { await router.budget.waitForCapacity() }
                guard !isEnding, start(frame, api, isAdmitted: isAdmitted, usage: usage) else {
                    break
                }
                if let throttle, throttle.isThrottled { try await throttle.wait { !isEnding } }
                if !hasCapacity || router.budget.isExhausted { await waitForCapacity() }
                if burst.poll != loop.pollCount { burst = (loop.pollCount, 0) }
                burst.requests += 1
                // Yield, so that a fast client cannot starve the loop's other connections and
                // timers.
                if burst.requests >= Self.requestsPerTurn { await loop.sleep(for: 0) }
            }
        } catch {
            // If the broker closed the socket, it has already logged the reason.
            if !isEnding { client.reportBadInput("\(error)") }
        }
        isEnding = true
        // Requests that were received still get responses, but stop waiting for further events.
        client.end()
        resumeWriter()
        await writer.value
        stallTimer?.cancel()
        socket.close()
    }

    /// Ends the connection from outside; requests in progress finish, their responses are dropped.
    func close() {
        isEnding = true
        socket.close()
        // The reader may be waiting for WAL space or for a request to end, rather than reading.
        client.end()
        resumeReader()
    }

    func report(number: Int) -> ConnectionReport {
        let now = loop.clock.monotonic
        return ConnectionReport(
            number: number,
            client: client,
            identity: client.identity,
            mechanism: client.mechanism,
            lastRequest: (slots.last ?? spareResponse)?.origin,
            requestsInProgress: slots.count - firstSlot,
            openedMilliseconds: openedMilliseconds,
            ageMilliseconds: (now - traffic.opened).inMilliseconds,
            idleMilliseconds: (now - client.lastActiveTime).inMilliseconds,
            total: traffic.total,
            rates: traffic.rates(at: now)
        )
    }

    // MARK: Requests

    /// Starts one request; false when the connection must be closed.
    private func start(
        _ frame: ByteSlice,
        _ api: Int16,
        isAdmitted: Bool,
        usage: RequestUsage?
    ) -> Bool {
        let now = loop.clock.monotonic
        client.touch(at: now)
        let response = makeResponse(requestBytes: frame.count, arrived: now)
        response.isAdmitted = isAdmitted
        response.usage = usage
        response.cache = cache
        if firstSlot < slots.count {
            precondition(
                api == activeAPI && RequestRouter.isPipelined(api),
                "a request of API \(api) starts while one of API \(activeAPI) is in progress"
            )
            response.turn = .later
        }
        slots.append(response)
        if api != activeAPI { client.apiChanged(from: activeAPI) }
        activeAPI = api
        inFlightBytes += frame.count
        router.budget.add(frame.count)
        router.traffic.received.increment(by: frame.count + 4)
        traffic.countRequest(bytes: frame.count + 4, at: now)
        if api == APIKey.produce.rawValue { router.racks?.countProduce(bytes: frame.count + 4) }
        do {
            if let usage {
                try usage.timing { try router.begin(frame, from: client, response) }
            } else {
                try router.begin(frame, from: client, response)
            }
            if response.elements >= MessageLimits.leastCountedElements {
                countElements(of: response)
            }
            if holdsLargeRequests { watchForStall(after: response) }
            return true
        } catch {
            slots.removeLast()
            inFlightBytes -= frame.count
            router.budget.add(-frame.count)
            client.reportBadInput("\(error)", in: response.origin)
            response.errors = response.errors ?? ResponseErrors([ErrorCode.invalidRequest.rawValue])
            router.countErrors(of: response)
            return false
        }
    }

    private func makeResponse(requestBytes: Int, arrived: MonotonicTime) -> PendingResponse {
        guard var spare = spareResponse.take(), isKnownUniquelyReferenced(&spare) else {
            return PendingResponse(requestBytes: requestBytes, arrived: arrived, owner: self)
        }
        spare.reset(requestBytes: requestBytes, arrived: arrived, owner: self)
        return spare
    }

    /// Re-authenticates once all earlier responses are sent; false if the connection must be closed.
    private func renew(_ session: SaslSession, from handshake: ByteSlice) async -> Bool {
        // The handshake is not charged to the budget, so an oversized one is refused without
        // waiting.
        let waits = handshake.count <= SaslLogin.maxSmallFrameBytes
        if waits { await pauseReader(while: firstSlot < slots.count || output.bytes > 0) }
        return isEnding ? false : await session.authenticate(from: handshake)
    }

    /// A decoded request takes more memory than its bytes for as long as it is in progress.
    private func countElements(of response: PendingResponse) {
        guard response.outcome == nil else { return }
        let bytes = response.elements * MessageLimits.bytesPerElement
        response.requestBytes += bytes
        inFlightBytes += bytes
        router.budget.add(bytes)
    }

    nonisolated func ended(_ response: PendingResponse) {
        onLoop { $0.finish(response) }
    }

    private func finish(_ response: PendingResponse) {
        router.budget.add(-response.requestBytes)
        response.latency?.record(loop.clock.monotonic - response.arrived)
        if response.errors != nil { router.countErrors(of: response) }
        exhaustedChecks = 0
        admit(response)
        while firstSlot < slots.count, let done = slots[firstSlot].outcome {
            inFlightBytes -= slots[firstSlot].requestBytes
            slots[firstSlot].releaseBytes()
            spareResponse = slots[firstSlot]
            firstSlot += 1
            switch done {
            case .response(let rope): output.append(rope)
            case .noResponse: break
            case .close(let reason):
                client.reportBadInput(reason, in: slots[firstSlot - 1].origin)
                isEnding = true
                resumeWriter()
                // Wakes the reader, which ends the connection.
                socket.close()
            }
        }
        if firstSlot == slots.count {
            precondition(
                inFlightBytes == 0,
                "\(inFlightBytes) bytes are in flight without a request"
            )
            slots.removeAll(keepingCapacity: true)
            firstSlot = 0
        } else if firstSlot >= 64 {
            slots.removeFirst(firstSlot)
            firstSlot = 0
        }
        if slots.isEmpty { writeNow() }
        output.updateBudget()
        if output.isCharged { watchForStall(after: response) }
        if !output.isEmpty || isEnding { resumeWriter() }
        resumeReader()
        // This comes last, because it may end that request and so re-enter this method.
        if firstSlot < slots.count { slots[firstSlot].becomeFirst() }
    }

    /// Charges a response to the budget, or drops a large one for which there is no memory.
    ///
    /// Unlike a fetch, such a request cannot wait for memory: the response's size is known only
    /// after the request has taken effect.
    private func admit(_ response: PendingResponse) {
        guard case .response(let rope) = response.outcome else { return }
        let uncounted = rope.count - response.recordBytes
        guard uncounted <= Self.smallOutputBytes || !router.budget.responses.isOverdrawn else {
            return response.withdraw(
                because:
                    "no memory for a response of \(uncounted) bytes; retry, or raise memory.bytes"
            )
        }
        output.reserve(rope)
        let api = response.origin?.apiKey
        if api == APIKey.fetch.rawValue || api == APIKey.shareFetch.rawValue {
            router.racks?.countFetch(bytes: rope.count, clientRack: response.clientRack)
        }
    }

    // MARK: Back-pressure

    private func throttle(for quotas: ClientQuotas) -> ConnectionThrottle {
        if let throttle { return throttle }
        let made = ConnectionThrottle(quotas, router: router, client: client)
        throttle = made
        return made
    }

    private var hasCapacity: Bool {
        slots.count - firstSlot < limits.options.maxInFlightRequests
            && inFlightBytes < limits.maxInFlightBytes && output.bytes < limits.maxOutputBytes
            && (output.bytes < Self.smallOutputBytes || !router.budget.responses.isShort)
    }

    private func mayStart(_ api: Int16) -> Bool {
        (firstSlot == slots.count || api == activeAPI && RequestRouter.isPipelined(api))
            && hasCapacity
    }

    /// Whether decoding must wait for memory.
    ///
    /// Many connections may receive a whole request at once, and decoding multiplies the size of
    /// each. A produce is exempt, because it is mostly records, which are not copied.
    private func mustWaitToDecode(_ frame: ByteSlice, _ api: Int16) -> Bool {
        frame.count > Self.smallRequestBytes && api != APIKey.produce.rawValue
            && router.budget.isExhausted
    }

    private func waitForTurn(of frame: ByteSlice, _ api: Int16) async {
        router.budget.add(frame.count)
        waitingBytes = frame.count
        if holdsLargeRequests { watchForStall(after: slots[firstSlot]) }
        client.setWaiting(api)
        await pauseReader(while: !mayStart(api), before: api)
        client.setWaiting(nil)
        waitingBytes = 0
        router.budget.add(-frame.count)
    }

    /// Reads no further while too much is in progress or unsent, or the node is short of memory.
    private func waitForCapacity() async {
        await pauseReader(while: !hasCapacity)
        await router.budget.waitForCapacity()
    }

    private func pauseReader(
        while mustWait: @autoclosure () -> Bool,
        before api: Int16? = nil
    ) async {
        while mustWait() && !isEnding {
            await suspend(unless: !mustWait() || isEnding) { waitingReader = ($0, api) }
        }
    }

    private func resumeReader() {
        guard let waiting = waitingReader else { return }
        guard isEnding || (waiting.api.map { mayStart($0) } ?? hasCapacity) else { return }
        waitingReader = nil
        waiting.continuation.resume()
    }

    // MARK: Stalls

    /// Whether much memory is held behind a request that can wait as long as its client likes, such
    /// as JoinGroup.
    ///
    /// Pipelined writes do not count, because they end without the client's help.
    private var holdsLargeRequests: Bool {
        !RequestRouter.isPipelined(activeAPI) && firstSlot < slots.count
            && inFlightBytes + waitingBytes >= Self.largeRequestBytes
    }

    private func watchForStall(after response: PendingResponse) {
        lastOrigin = response.origin
        if stallTimer == nil { scheduleStallCheck() }
    }

    private func scheduleStallCheck() {
        stallTimer = loop.schedule(in: .seconds(1)) { [weak self] in
            self?.onLoop { $0.checkForStall() }
        }
    }

    /// Closes the connection if it holds memory that others need, and makes no progress.
    private func checkForStall() {
        stallTimer = nil
        let budget = router.budget
        exhaustedChecks = holdsLargeRequests && budget.isExhausted ? exhaustedChecks + 1 : 0
        if output.isBeingWritten {
            stalledChecks += 1
            slowChecks += 1
        }
        if exhaustedChecks >= Self.checksOfAStall {
            abort(
                "requests of \(inFlightBytes + waitingBytes) bytes wait while memory is exhausted"
            )
        } else if output.isCharged, stalledChecks >= Self.checksOfAStall,
            budget.responses.isShort || waitingBytes > 0 && budget.isExhausted
        {
            router.stalledReaders.increment()
            abort(
                "the client does not read \(output.bytes) bytes of responses while memory is short"
            )
        } else if output.isCharged, slowChecks >= Self.checksOfASlowWrite, budget.responses.isFull {
            router.stalledReaders.increment()
            abort("the client reads \(output.bytes) bytes of responses too slowly; memory is full")
        } else if output.isCharged || holdsLargeRequests {
            scheduleStallCheck()
        }
    }

    private func abort(_ reason: String) {
        client.reportBadInput(reason, in: lastOrigin)
        // The reader may wait for the very memory that the requests in progress hold.
        client.end()
        socket.abort()
        // Free the memory at once, so that the next check on this loop closes no more connections
        // than needed.
        dropOutput()
    }

    // MARK: Responses

    /// Writes a short response without waiting for the writer task, when no other request could
    /// share the write.
    private func writeNow() {
        guard waitingWriter != nil, !output.isEmpty else { return }
        // A fast client's socket accepts megabytes in one call, which would block the loop.
        guard output.queued.count <= OutputQueue.chunkBytes else { return }
        let written = socket.writeNow(output.queued)
        router.traffic.sent.increment(by: written)
        traffic.countSent(bytes: written)
        output.wrote(written)
    }

    private var hasSentAllResponses: Bool { isEnding && firstSlot == slots.count }

    private func writeResponses() async {
        while true {
            if output.isEmpty {
                if hasSentAllResponses { return }
                await suspend(unless: !output.isEmpty || hasSentAllResponses) { waitingWriter = $0 }
                continue
            }
            do {
                for (index, chunk) in output.take().enumerated() {
                    // A fast reader never fills its socket, and would keep the loop from its other
                    // connections for the whole response. A timer fires after the loop has polled.
                    if index > 0 { await loop.sleep(for: 0) }
                    try await socket.write(chunk)
                    router.traffic.sent.increment(by: chunk.count)
                    traffic.countSent(bytes: chunk.count)
                    stalledChecks = 0
                }
            } catch {
                socket.close()
                return dropOutput()
            }
            slowChecks = 0
            output.releaseTaken()
            output.updateBudget()
            resumeReader()
        }
    }

    /// Discards all responses, because the socket is closed.
    private func dropOutput() {
        isEnding = true
        output.discard()
        output.updateBudget()
        resumeReader()
    }

    /// Resumes the writer after the other work of this turn, so that one write carries many
    /// responses.
    private func resumeWriter() {
        waitingWriter.take()?.resume()
    }
}
