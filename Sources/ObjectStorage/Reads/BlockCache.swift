import Bytes
import KafkaProtocol
import LogStorage
import Platform
import Synchronization

/// What is in the cache, or why not.
enum Cached<Value: Sendable>: Sendable {
    case ready(Value)
    /// Ask again after this.
    case pending(DownloadCompletion)
    case failed(ObjectStoreError)
}

/// A node's downloads, in flight and finished, within one limit of bytes; it does no I/O.
///
/// A download is reserved until it was used, so that readers cannot evict each other's blocks
/// before anybody has read them. Reservations expire, because a reader may never come back.
/// Read-ahead never takes the last quarter of the cache or the last half of the requests.
struct BlockCache: @unchecked Sendable {
    // Unchecked: its one owner keeps it behind a lock.

    /// What is known of an extent while it has a download.
    struct Extent {
        var index: ExtentIndex?
        /// They do not overlap.
        var downloads: [Download] = []
        /// How many bytes to read ahead of a reader in this extent.
        var window = 0
    }

    static let maxRequests = 32
    static let maxQueued = 128
    static let demandLifetime = Int64.seconds(1)
    static let readAheadLifetime = Int64.seconds(10)
    /// How long a failure is remembered once a reader has seen it, and before.
    static let failureBackoff = Int64.seconds(1)
    static let failureLifetime = Int64.seconds(10)

    let limit: Int
    let blockBytes: Int
    private(set) var bytes = 0
    private(set) var requests = 0
    private(set) var extents: [RemoteExtent.Content: Extent] = [:]
    private var queue = Queue<Download>()
    private var started: [Download] = []

    private let evictable = DownloadList()
    /// Finished downloads that are still reserved.
    private let demanded = DownloadList()
    private let readAhead = DownloadList()
    private var demandBytes = 0
    private var readAheadBytes = 0
    /// The number of reservations per stream.
    private var streams: [UInt64: Int] = [:]
    private let lent = Loan.Total()

    init(limit: Int, blockBytes: Int) {
        self.limit = limit
        self.blockBytes = blockBytes
    }

    // MARK: Lookups

    /// An extent of about one block is downloaded whole with its index.
    mutating func index(
        of content: RemoteExtent.Content,
        stream: UInt64,
        now: Int64
    ) -> Cached<ExtentIndex> {
        let first = extents[content]?.downloads.first
        if let index = extents[content]?.index {
            if let first, first.range == content.indexRange { release(first, now: now) }
            return .ready(index)
        }
        if let first, let known: Cached<ExtentIndex> = unfinished(first, now: now) { return known }
        let range = content.batchBytes <= 2 * blockBytes ? content.range : content.indexRange
        return demand(DownloadRequest(content: content, index: nil, range: range), stream, now)
    }

    mutating func block(
        _ block: ExtentIndex.Block,
        of content: RemoteExtent.Content,
        index: ExtentIndex,
        stream: UInt64,
        now: Int64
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
                now: now
            ) {
                return known
            }
        }
        let request = DownloadRequest(content: content, index: index, range: block.range)
        return demand(request, stream, now)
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
    private mutating func unfinished<Value>(_ download: Download, now: Int64) -> Cached<Value>? {
        switch download.state {
        case .queued, .inFlight: return .pending(download.completion)
        case .failed(let error, let until) where now < until:
            download.state = .failed(error, until: min(until, now + Self.failureBackoff))
            release(download, now: now)
            return .failed(error)
        case .failed, .loaded:
            remove(download)
            return nil
        }
    }

    /// The owner for slices that leave in a response; `nil` if they must be copied instead.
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
        _ stream: UInt64,
        _ now: Int64
    ) -> Cached<Value> {
        if queue.count >= Self.maxQueued, let first = queue.first {
            return .pending(first.completion)
        }
        let download = add(request, .demand, stream: stream)
        queue.append(download)
        return .pending(download.completion)
    }

    /// The bytes that one stream may read ahead.
    func readAheadShare(of stream: UInt64) -> Int {
        readAheadLimit / (streams.count + (streams[stream] == nil ? 1 : 0))
    }

    var readAheadLimit: Int { limit - limit / 4 }

    /// - Returns: False if it would take space or a request from those who wait.
    mutating func startReadAhead(_ request: DownloadRequest, stream: UInt64, now: Int64) -> Bool {
        expireReservations(now: now)
        let cost = request.range.count + Download.overhead
        guard queue.isEmpty, requests < Self.maxRequests / 2,
            readAheadBytes + cost <= readAheadLimit, bytes - evictable.bytes + cost <= limit
        else { return false }
        start(add(request, .readAhead, stream: stream))
        return true
    }

    mutating func setWindow(_ bytes: Int, of content: RemoteExtent.Content) {
        extents[content]?.window = bytes
    }

    /// Starts the queued downloads that fit, and returns all that were started since the last call.
    mutating func takeStarted(now: Int64) -> [Download] {
        if !queue.isEmpty { expireReservations(now: now) }
        // One at a time may pass the limit, or a batch larger than the cache could never be read.
        while let next = queue.first, requests < Self.maxRequests,
            demandBytes == 0 || bytes - evictable.bytes + next.cost <= limit
        {
            queue.popFirst()
            start(next)
        }
        defer { started = [] }
        return started
    }

    /// Whether queued downloads wait for a reservation to end, which may take until it expires.
    var awaitsSpace: Bool { !queue.isEmpty && requests < Self.maxRequests }

    private mutating func add(
        _ request: DownloadRequest,
        _ reservation: Download.Reservation,
        stream: UInt64
    ) -> Download {
        let download = Download(request, stream: stream)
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
        now: Int64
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
            // Whoever needs one of its blocks asks for that block alone, and gets its own error.
            guard download.reservation == .demand else { return remove(download) }
            download.state = .failed(error, until: now + Self.failureLifetime)
            setCharge(Download.overhead, of: download)
        }
        demanded.append(download, at: now)
    }

    /// Makes a finished download the last to be evicted.
    mutating func release(_ download: Download, now: Int64) {
        endReservation(of: download)
        evictable.append(download, at: now)
    }

    private mutating func expireReservations(now: Int64) {
        while let oldest = demanded.oldest, now - oldest.lastUsed >= Self.demandLifetime {
            release(oldest, now: now)
        }
        while let oldest = readAhead.oldest, now - oldest.lastUsed >= Self.readAheadLifetime {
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

    /// Only while the download is in no list.
    private mutating func setCharge(_ charge: Int, of download: Download) {
        bytes += charge - download.charge
        countReserved(charge - download.charge, of: download)
        download.charge = charge
    }

    private mutating func countReserved(_ count: Int, of download: Download) {
        switch download.reservation {
        case .demand: demandBytes += count
        case .readAhead: readAheadBytes += count
        case nil: break
        }
    }
}

extension RemoteExtent.Content {
    /// Where the index and the batches lie in the object.
    var range: Range<Int> { position..<indexRange.upperBound + batchBytes }
}
