import Bytes
import KafkaProtocol
import LogStorage
import Platform
import Synchronization

/// Reads checked batches from the bucket through a bounded cache; one per node, for any thread.
///
/// A fetch never waits here: it gets the cached batches, or a download that it may wait for. Each
/// block is requested once, however many readers wait for it.
package final class RemoteReader: Sendable {
    private struct State {
        var cache: BlockCache
        var isTimerSet = false
        var health = ReadHealth()
        var gaps = KnownGaps()
    }

    /// The reader for everything except fetches.
    private static let background = BlockCache.Reader(stream: .max, waits: true)
    private static let spacePollInterval = Nanoseconds.milliseconds(100)
    private static let longestWait = Nanoseconds.seconds(1)

    private let store: any ObjectSource
    private let loop: EventLoop
    /// The worker that checks and searches downloads.
    let worker: Worker
    private let state: Mutex<State>
    private let fetchedBytes: Counter
    private let errors: Counter

    package init(
        _ store: any ObjectSource,
        cacheBytes: Int,
        blockBytes: Int,
        loop: EventLoop,
        worker: Worker,
        metrics: MetricsRegistry
    ) {
        self.store = store
        self.loop = loop
        self.worker = worker
        state = Mutex(State(cache: BlockCache(limit: cacheBytes, blockBytes: blockBytes)))
        fetchedBytes = metrics.counter(
            "chronik_remote_fetched_bytes_total",
            "Bytes of batches that fetches have read from the object store's cache."
        )
        errors = metrics.counter(
            "chronik_remote_read_errors_total",
            "Reads by clients that failed because of the object store or an object in it."
        )
        metrics.sampled(
            "chronik_remote_cache_bytes",
            "Bytes of downloads from the object store, cached or in flight.",
            kind: .gauge
        ) { [weak self] in Double(self?.cachedBytes ?? 0) }
    }

    package var cachedBytes: Int { state.withLock { $0.cache.bytes } }

    private var now: MonotonicTime { loop.clock.monotonic }

    // MARK: Health

    /// The last missing or damaged object that a reader needed, until it is read or ten minutes pass.
    package var failure: ObjectStoreError? {
        let now = now
        return state.withLock { $0.health.failure(at: now) }
    }

    /// Reports a failed read; call it only if the extent is known to be still part of the log.
    package func report(_ error: ObjectStoreError) {
        errors.increment()
        let now = now
        state.withLock { $0.health.report(error, at: now) }
    }

    /// Clears the failure of an object that is intact again, or no longer needed.
    package func forgetFailure(of object: ObjectName) {
        state.withLock { $0.health.forget(object) }
    }

    // MARK: Fetches

    /// The cached batches from the first offset on, without gap batches; starts the read-ahead.
    ///
    /// Once it has a record, the read ends before a block that is not cached or is damaged.
    package func read(_ fetch: RemoteFetch) -> RemoteFetch.Outcome {
        let reader = BlockCache.Reader(stream: fetch.stream, waits: fetch.waits)
        var found = FetchedBatches(for: fetch)
        var (extents, window) = (fetch.extents, 0)
        // The extents from the last served block's on, and the offset after that block.
        var served: (extents: ArraySlice<RemoteExtent>, end: Offset)?
        reading: while !found.isFull, found.next < fetch.offsets.upperBound {
            extents = extents.drop { $0.offsets.upperBound <= found.next }
            guard let extent = extents.first else { break }
            let end = min(extent.offsets.upperBound, fetch.offsets.upperBound)
            guard let content = extent.content else {
                found.skip(to: end)
                continue
            }
            let next = found.next
            if found.hasMetRecord {
                // Leave uncached blocks to the read-ahead, whose requests are larger.
                guard state.withLock({ $0.cache.holds(next, of: content) }) else { break }
            } else if let known = state.withLock({ $0.gaps.end(ofGapAt: next, in: content) }) {
                found.skip(to: min(known, end))
                continue
            }
            switch serve(next, of: content, to: reader) {
            case .ready(let one):
                served = (extents, min(one.block.offsets.upperBound, end))
                if let wanted = one.window {
                    window = max(window, wanted) + ReadAhead.growth * one.block.bytes.count
                }
                guard found.take(one.block, before: end, isLent: one.isLent) else { break reading }
                if !found.hasMetRecord {
                    let gap = next..<found.next
                    state.withLock { $0.gaps.insert(gap, in: content) }
                }
                if one.endsDownload || found.next >= end { release(one.download) }
            case .pending(let completion) where !found.hasMetRecord: return .pending(completion)
            case .failed(let error) where !found.hasMetRecord: return .failed(error)
            case .pending, .failed: break reading
            }
        }
        if let served, window > 0 {
            let rest = served.end..<fetch.offsets.upperBound
            readAhead(served.extents, rest, window: window, stream: fetch.stream)
        }
        let result = found.result
        fetchedBytes.increment(by: result.records.count)
        return .records(result)
    }

    /// A block for a sequential reader.
    private struct Served {
        let block: RemoteBlock
        let download: Download
        let isLent: Bool
        let endsDownload: Bool
        /// The extent's read-ahead window; `nil` if the block was served before.
        let window: Int?
    }

    private func serve(
        _ offset: Offset,
        of content: RemoteExtent.Content,
        to reader: BlockCache.Reader
    ) -> Cached<Served> {
        update { cache, now in
            cache.index(of: content, for: reader, now: now).then { index in
                guard let entry = index.blocks(from: offset).first, entry.offsets.contains(offset)
                else {
                    return .failed(store.damage(in: content, "it has no batch at offset \(offset)"))
                }
                return cache.block(entry, of: content, index: index, for: reader, now: now)
                    .then { block, download in
                        let isNew = entry.range.upperBound > download.servedEnd
                        if isNew { download.servedEnd = entry.range.upperBound }
                        let loan = cache.lend(download, block)
                        let served = Served(
                            block: loan.map { block.owned(by: $0) } ?? block,
                            download: download,
                            isLent: loan != nil,
                            endsDownload: entry.range.upperBound == download.range.upperBound,
                            window: isNew ? cache.extents[content]?.window : nil
                        )
                        return .ready(served)
                    }
            }
        }
    }

    private func release(_ download: Download) {
        update { cache, now in
            // Without a reservation it may be evicted by now.
            if download.reservation != nil { cache.release(download, now: now) }
        }
    }

    private func readAhead(
        _ extents: ArraySlice<RemoteExtent>,
        _ offsets: Range<Offset>,
        window: Int,
        stream: UInt64
    ) {
        update { cache, now in
            var plan = ReadAhead(window: window, stream: stream, in: cache, now: now)
            plan.run(over: extents, offsets: offsets, in: &cache)
        }
    }

    // MARK: Reads that wait

    /// The batches of one block, from the one that holds `offset` on; it reads ahead in the extent.
    ///
    /// Gap batches are included, and cut to begin at `offset` at the earliest and to end with the
    /// extent at the latest; they take their leader epoch from `epochs`. The batches share a buffer
    /// of up to 32 MiB, so do not keep them.
    package func batches(
        of extent: RemoteExtent,
        from offset: Offset,
        epochs: LeaderEpochs = LeaderEpochs()
    ) async throws(ObjectStoreError) -> [RecordBatch] {
        guard let wanted = extent.clamped(to: offset..<Offset(.max))?.offsets else { return [] }
        func gap(_ offsets: Range<Offset>, otherwise stated: LeaderEpoch) -> RecordBatch {
            let known = epochs.epoch(at: offsets.upperBound - 1)
            return .gap(offsets, leaderEpoch: known == .none ? stated : known)
        }
        guard let content = extent.content else {
            let end = min(wanted.upperBound, wanted.lowerBound + RecordBatch.longestGap)
            return [gap(wanted.lowerBound..<end, otherwise: .none)]
        }
        let served = try await wait(for: content, until: .max) {
            serve(wanted.lowerBound, of: content, to: Self.background)
        }
        let end = min(served.block.offsets.upperBound, wanted.upperBound)
        if served.endsDownload || end == wanted.upperBound { release(served.download) }
        if let window = served.window {
            let grown = window + ReadAhead.growth * served.block.bytes.count
            readAhead(
                [extent],
                end..<wanted.upperBound,
                window: grown,
                stream: Self.background.stream
            )
        }
        return served.block.batches(in: wanted).map { batch in
            let offsets = batch.baseOffset..<batch.nextOffset
            guard batch.isGap, offsets.clamped(to: wanted) != offsets else { return batch }
            return gap(offsets.clamped(to: wanted), otherwise: batch.partitionLeaderEpoch)
        }
    }

    func index(
        of content: RemoteExtent.Content,
        until deadline: MonotonicTime
    ) async throws(ObjectStoreError) -> ExtentIndex {
        try await wait(for: content, until: deadline) {
            update { $0.index(of: content, for: Self.background, now: $1) }
        }
    }

    /// One block, without read-ahead.
    func block(
        _ block: ExtentIndex.Block,
        of content: RemoteExtent.Content,
        index: ExtentIndex,
        until deadline: MonotonicTime
    ) async throws(ObjectStoreError) -> RemoteBlock {
        try await wait(for: content, until: deadline) {
            update {
                $0.block(block, of: content, index: index, for: Self.background, now: $1)
            }
        }.block
    }

    private func wait<Value>(
        for content: RemoteExtent.Content,
        until deadline: MonotonicTime,
        _ lookup: () -> Cached<Value>
    ) async throws(ObjectStoreError) -> Value {
        while true {
            switch lookup() {
            case .ready(let value): return value
            case .failed(let error): throw error
            case .pending(let completion):
                let now = now
                guard now < deadline else {
                    throw store.error(.unavailable, content.object.key, "no response in time")
                }
                await wait(for: completion, atMost: min(deadline, now + Self.longestWait) - now)
            }
        }
    }

    private func wait(for completion: DownloadCompletion, atMost nanoseconds: Nanoseconds) async {
        await withUnsafeContinuation { (continuation: UnsafeContinuation<Void, Never>) in
            let token = completion.notify { continuation.resume() }
            loop.execute { [loop] in
                _ = loop.schedule(in: nanoseconds) {
                    if completion.forget(token) { continuation.resume() }
                }
            }
        }
    }

    // MARK: Downloads

    /// Changes the cache, and sends the requests that it admits afterwards.
    private func update<Value: Sendable>(
        _ body: @Sendable (inout BlockCache, _ now: MonotonicTime) -> Value
    ) -> Value {
        let now = now
        let (value, started, needsTimer) = state.withLock { state in
            let value = body(&state.cache, now)
            let started = state.cache.takeStarted(now: now)
            let needsTimer = state.cache.awaitsSpace && !state.isTimerSet
            if needsTimer { state.isTimerSet = true }
            return (value, started, needsTimer)
        }
        for download in started {
            loop.execute { [self] in
                Task.immediate(executorPreference: loop) { await self.perform(download) }
            }
        }
        if needsTimer { loop.execute { self.pollForSpace() } }
        return value
    }

    private func pollForSpace() {
        _ = loop.schedule(in: Self.spacePollInterval) { [self] in
            state.withLock { $0.isTimerSet = false }
            update { _, _ in }
        }
    }

    private func perform(_ download: Download) async {
        let request = download.request
        let key = request.content.object.key
        let result: Result<DownloadRequest.Checked, ObjectStoreError>
        do {
            let bytes = try await store.get(key, .range(request.range))
            result = await worker.run { [store] in
                Result { () throws(ObjectStoreError) in try request.check(bytes, from: store) }
            }
        } catch {
            result = .failure(error)
        }
        update { $0.finish(download, with: result, now: $1) }
        state.withLock { $0.health.record(result, of: request) }
        download.completion.end()
    }
}

extension Cached {
    fileprivate func then<Next>(_ body: (Value) -> Cached<Next>) -> Cached<Next> {
        switch self {
        case .ready(let value): body(value)
        case .pending(let completion): .pending(completion)
        case .failed(let error): .failed(error)
        }
    }
}
