import Bytes
import KafkaProtocol
import LogStorage
import Platform
import Synchronization

/// The result of a cache lookup.
enum Cached<Value: Sendable>: Sendable {
    case ready(Value)
    /// The lookup should be repeated after this download.
    case pending(DownloadCompletion)
    case failed(ObjectStoreError)
}

/// A node's downloads, in flight and finished, within one limit of bytes; it does no I/O.
///
/// A download is reserved until it is used, so that readers cannot evict each other's unread
/// blocks. Reservations expire, because a reader may never come back. Read-ahead never takes the
/// last quarter of the cache or the last half of the requests.
///
/// Awaited downloads start before polled ones, and take the space of finished polled ones. One
/// polled download at a time is exempt from both rules, so that fetches that never wait make
/// progress.
struct BlockCache: @unchecked Sendable {
    // Unchecked: its one owner guards it with a lock.

    /// The state of an extent while it has a download.
    struct Extent {
        var index: ExtentIndex?
        /// The extent's downloads, which do not overlap.
        var downloads: [Download] = []
        /// How many bytes to read ahead of a reader in this extent.
        var window = 0
    }

    /// The caller of a lookup.
    struct Reader {
        let stream: UInt64
        /// Whether it waits for the download after a miss.
        let waits: Bool
    }

    static let maxRequests = 32
    /// The limit on downloads per queue.
    static let maxQueued = 128
    /// How long a polled download yields to awaited ones.
    static let polledDelay = Nanoseconds.milliseconds(100)
    static let demandLifetime = Nanoseconds.seconds(1)
    static let readAheadLifetime = Nanoseconds.seconds(10)
    /// How long a failure is remembered after a reader has seen it; `failureLifetime` applies
    /// before that.
    static let failureBackoff = Nanoseconds.seconds(1)
    static let failureLifetime = Nanoseconds.seconds(10)

    let limit: Int
    let blockBytes: Int
    private(set) var bytes = 0
    private(set) var requests = 0
    private(set) var extents: [RemoteExtent.Content: Extent] = [:]
    private var awaitedQueue: [Download] = []
    private var polledQueue: [Download] = []
    private var started: [Download] = []

    private let evictable = DownloadList()
    /// Finished downloads that are still reserved.
    private let awaited = DownloadList()
    private let polled = DownloadList()
    private let readAhead = DownloadList()
    private var awaitedBytes = 0
    private var polledBytes = 0
    private var readAheadBytes = 0
    /// The number of reservations per stream.
    private var streams: [UInt64: Int] = [:]
    private let lent = Loan.Total()

    init(limit: Int, blockBytes: Int) {
        self.limit = limit
        self.blockBytes = blockBytes
    }

    // MARK: Lookups

    /// Looks up an extent's index; an extent of about one block is downloaded whole with it.
    mutating func index(
        of content: RemoteExtent.Content,
        for reader: Reader,
        now: MonotonicTime
    ) -> Cached<ExtentIndex> {
        let first = extents[content]?.downloads.first
        if let index = extents[content]?.index {
            if let first, first.range == content.indexRange { release(first, now: now) }
            return .ready(index)
        }
        if let first, let known: Cached<ExtentIndex> = unfinished(first, reader, now: now) {
            return known
        }
        let range = content.batchBytes <= 2 * blockBytes ? content.range : content.indexRange
        return demand(DownloadRequest(content: content, index: nil, range: range), reader, now)
    }

    mutating func block(
        _ block: ExtentIndex.Block,
        of content: RemoteExtent.Content,
        index: ExtentIndex,
        for reader: Reader,
        now: MonotonicTime
    ) -> Cached<(block: RemoteBlock, download: Download)> {
        if let download = download(at: block.range.lowerBound, of: content) {
            if case .loaded(let blocks) = download.state,
                let found = blocks.first(where: { $0.offsets == block.offsets })
            {
                if download.reservation == .readAhead {
                    readAhead.append(download, at: now)
                } else {
                    release(download, now: now)
                }
                return .ready((found, download))
            }
            if let known: Cached<(block: RemoteBlock, download: Download)> = unfinished(
                download,
                reader,
                now: now
            ) {
                return known
            }
        }
        let request = DownloadRequest(content: content, index: index, range: block.range)
        return demand(request, reader, now)
    }

    /// Whether the block with that offset can be served at once.
    func holds(_ offset: Offset, of content: RemoteExtent.Content) -> Bool {
        guard let block = extents[content]?.index?.blocks(from: offset).first,
            case .loaded = download(at: block.range.lowerBound, of: content)?.state
        else { return false }
        return true
    }

    func download(at position: Int, of content: RemoteExtent.Content) -> Download? {
        extents[content]?.downloads.first { $0.range.contains(position) }
    }

    /// `nil` if the download was removed, to be tried again.
    private mutating func unfinished<Value>(
        _ download: Download,
        _ reader: Reader,
        now: MonotonicTime
    ) -> Cached<Value>? {
        switch download.state {
        case .queued, .inFlight:
            if reader.waits, download.reservation == .polled { promote(download) }
            return .pending(download.completion)
        case .failed(let error, let until) where now < until:
            download.state = .failed(error, until: min(until, now + Self.failureBackoff))
            release(download, now: now)
            return .failed(error)
        case .failed, .loaded:
            remove(download)
            return nil
        }
    }

    /// The owner for slices that are sent in a response; `nil` if they must be copied instead.
    ///
    /// A slice keeps its whole buffer alive, so at most half the limit is on loan.
    func lend(_ download: Download, _ block: RemoteBlock) -> Loan? {
        if let loan = download.loan { return loan }
        guard lent.bytes.load(ordering: .relaxed) + download.cost <= limit / 2 else { return nil }
        let loan = Loan(of: block.bytes, bytes: download.cost, in: lent)
        download.loan = loan
        return loan
    }

    // MARK: Admission

    private mutating func demand<Value>(
        _ request: DownloadRequest,
        _ reader: Reader,
        _ now: MonotonicTime
    ) -> Cached<Value> {
        if let first = blocker(of: request, in: reader.waits ? awaitedQueue : polledQueue) {
            return .pending(first.completion)
        }
        let download = add(request, reader.waits ? .awaited : .polled, stream: reader.stream, now)
        if reader.waits { awaitedQueue.append(download) } else { polledQueue.append(download) }
        return .pending(download.completion)
    }

    /// The head of the queue, if the queue is too long for the request.
    ///
    /// The last slots are reserved for readers that have their index. The index could be evicted
    /// while they wait for a slot, and then they would download nothing but indexes.
    private func blocker(of request: DownloadRequest, in queue: [Download]) -> Download? {
        let places = Self.maxQueued - (request.index == nil ? Self.maxRequests : 0)
        return queue.count < places ? nil : queue.first
    }

    /// Makes an unfinished polled download an awaited one, unless their queue is full.
    private mutating func promote(_ download: Download) {
        if case .queued = download.state {
            guard blocker(of: download.request, in: awaitedQueue) == nil else { return }
            polledQueue.removeAll { $0 === download }
            awaitedQueue.append(download)
        }
        countReserved(-download.charge, of: download)
        download.reservation = .awaited
        countReserved(download.charge, of: download)
    }

    /// The bytes that one stream may read ahead.
    func readAheadShare(of stream: UInt64) -> Int {
        readAheadLimit / (streams.count + (streams[stream] == nil ? 1 : 0))
    }

    var readAheadLimit: Int { limit - limit / 4 }

    /// Starts a read-ahead download.
    ///
    /// - Returns: False if it would take space or a request from waiting readers.
    mutating func startReadAhead(
        _ request: DownloadRequest,
        stream: UInt64,
        now: MonotonicTime
    ) -> Bool {
        expireReservations(now: now)
        let cost = request.range.count + Download.overhead
        guard !hasQueued, requests < Self.maxRequests / 2,
            readAheadBytes + cost <= readAheadLimit, cost <= unreservedBytes
        else { return false }
        start(add(request, .readAhead, stream: stream, now))
        return true
    }

    mutating func setWindow(_ bytes: Int, of content: RemoteExtent.Content) {
        extents[content]?.window = bytes
    }

    /// Starts the queued downloads that fit, and returns all that were started since the last call.
    mutating func takeStarted(now: MonotonicTime) -> [Download] {
        if hasQueued { expireReservations(now: now) }
        while requests < Self.maxRequests {
            if let next = polledQueue.first, mayStart(polled: next, now: now) {
                start(polledQueue.removeFirst())
            } else if let next = awaitedQueue.first, makeSpace(forAwaited: next, now: now) {
                start(awaitedQueue.removeFirst())
            } else {
                break
            }
        }
        defer { started = [] }
        return started
    }

    // One download of each kind may exceed the limit. Otherwise a batch larger than the cache could
    // never be read, and either kind could block the other.

    private func mayStart(polled next: Download, now: MonotonicTime) -> Bool {
        if awaitedQueue.isEmpty, next.cost <= unreservedBytes || awaitedBytes + polledBytes == 0 {
            return true
        }
        return polledBytes == 0 && unreservedBytes >= 0
            && now - next.requestedAt >= Self.polledDelay
    }

    /// Releases finished polled downloads, except the oldest; false if `next` cannot start yet.
    private mutating func makeSpace(forAwaited next: Download, now: MonotonicTime) -> Bool {
        let releasable = polled.bytes - (polled.oldest?.charge ?? 0)
        guard awaitedBytes == 0 || next.cost <= unreservedBytes + releasable else { return false }
        while next.cost > unreservedBytes, let newest = polled.newest, newest !== polled.oldest {
            release(newest, now: now)
        }
        return true
    }

    /// Negative while a download exceeds the limit.
    private var unreservedBytes: Int { limit - (bytes - evictable.bytes) }

    private var hasQueued: Bool { !awaitedQueue.isEmpty || !polledQueue.isEmpty }

    /// Whether queued downloads wait for a reservation to end, which may take until it expires.
    var awaitsSpace: Bool { hasQueued && requests < Self.maxRequests }

    private mutating func add(
        _ request: DownloadRequest,
        _ reservation: Download.Reservation,
        stream: UInt64,
        _ now: MonotonicTime
    ) -> Download {
        let download = Download(request, stream: stream, now: now)
        download.reservation = reservation
        streams[stream, default: 0] += 1
        extents[request.content, default: Extent(index: request.index)].downloads.append(download)
        return download
    }

    private mutating func start(_ download: Download) {
        while bytes + download.cost > limit, let oldest = evictable.oldest {
            CoverageMark.remoteBlockEvicted.hit()
            remove(oldest)
        }
        download.state = .inFlight
        setCharge(download.cost, of: download)
        requests += 1
        started.append(download)
    }

    // MARK: The end of a download

    mutating func finish(
        _ download: Download,
        with result: Result<DownloadRequest.Checked, ObjectStoreError>,
        now: MonotonicTime
    ) {
        requests -= 1
        let content = download.request.content
        switch result {
        case .success(let checked):
            extents[content]?.index = checked.index
            download.state = .loaded(checked.blocks)
            let start = max(download.range.lowerBound, content.indexRange.upperBound)
            let end = checked.blocks.reduce(start) { $0 + $1.bytes.count }
            download.range = download.range.lowerBound..<end
            if download.reservation == .readAhead {
                guard !checked.blocks.isEmpty else { return release(download, now: now) }
                return readAhead.append(download, at: now)
            }
        case .failure(let error):
            // A reader that needs one of its blocks requests that block alone, and gets its own
            // error.
            guard download.reservation != .readAhead else { return remove(download) }
            download.state = .failed(error, until: now + Self.failureLifetime)
            setCharge(Download.overhead, of: download)
        }
        (download.reservation == .awaited ? awaited : polled).append(download, at: now)
    }

    /// Makes a finished download the last to be evicted.
    mutating func release(_ download: Download, now: MonotonicTime) {
        endReservation(of: download)
        evictable.append(download, at: now)
    }

    private mutating func expireReservations(now: MonotonicTime) {
        expire(awaited, after: Self.demandLifetime, now: now)
        expire(polled, after: Self.demandLifetime, now: now)
        expire(readAhead, after: Self.readAheadLifetime, now: now)
    }

    private mutating func expire(
        _ list: DownloadList,
        after lifetime: Nanoseconds,
        now: MonotonicTime
    ) {
        while let oldest = list.oldest, now - oldest.lastUsed >= lifetime {
            release(oldest, now: now)
        }
    }

    private mutating func endReservation(of download: Download) {
        guard download.reservation != nil else { return }
        countReserved(-download.charge, of: download)
        download.reservation = nil
        let left = streams[download.stream, default: 1] - 1
        streams[download.stream] = left > 0 ? left : nil
    }

    private mutating func remove(_ download: Download) {
        download.unlink()
        endReservation(of: download)
        setCharge(0, of: download)
        let content = download.request.content
        extents[content]?.downloads.removeAll { $0 === download }
        if extents[content]?.downloads.isEmpty == true { extents[content] = nil }
    }

    /// Call it only while the download is in no list.
    private mutating func setCharge(_ charge: Int, of download: Download) {
        bytes += charge - download.charge
        countReserved(charge - download.charge, of: download)
        download.charge = charge
    }

    private mutating func countReserved(_ count: Int, of download: Download) {
        switch download.reservation {
        case .awaited: awaitedBytes += count
        case .polled: polledBytes += count
        case .readAhead: readAheadBytes += count
        case nil: break
        }
    }
}

extension RemoteExtent.Content {
    /// Where the index and the batches lie in the object.
    var range: Range<Int> { position..<indexRange.upperBound + batchBytes }
}
