import KafkaProtocol
import LogStorage
import Platform

/// Starts the downloads that a sequential reader will need next.
///
/// The window grows with the bytes read, so that reading a few records costs little. Requests grow
/// with the window, up to whole extents, because stores charge time and money per request.
struct ReadAhead {
    /// Bytes of window per byte read.
    static let growth = 4
    static let maxWindow = 128 << 20
    static let maxRequestBytes = 32 << 20
    /// The limit on downloads ahead of one reader, however small they are.
    static let maxDownloads = 8

    private let stream: UInt64
    private let now: MonotonicTime
    private let window: Int
    /// A request has about `requestBytes`, and at most `largestRequest` unless one block is larger.
    private let requestBytes: Int
    private let largestRequest: Int
    private var bytesAhead = 0
    private var downloadsAhead = 0

    init(window wanted: Int, stream: UInt64, in cache: borrowing BlockCache, now: MonotonicTime) {
        self.stream = stream
        self.now = now
        let share = cache.readAheadShare(of: stream)
        // Each stream can hold one request of its whole share, and gets a second while the cache has
        // space. A lone stream's two must fit, or nothing would be downloaded while it reads.
        largestRequest = min(Self.maxRequestBytes, share, cache.readAheadLimit / 2)
        window = min(wanted, Self.maxWindow, share / 2)
        requestBytes = min(max(window, cache.blockBytes), largestRequest)
    }

    private var isFull: Bool { bytesAhead >= window || downloadsAhead >= Self.maxDownloads }

    /// Covers the window from the start of `offsets`, and nothing beyond their end.
    mutating func run(
        over extents: ArraySlice<RemoteExtent>,
        offsets: Range<Offset>,
        in cache: inout BlockCache
    ) {
        for extent in extents {
            guard extent.offsets.lowerBound < offsets.upperBound else { return }
            guard let content = extent.content else { continue }
            let goesOn =
                extent.clamped(to: offsets).map {
                    !isFull && cover($0.offsets, of: content, &cache)
                }
            cache.setWindow(window, of: content)
            if goesOn == false { return }
        }
    }

    /// - Returns: False if the cache has refused a download.
    private mutating func cover(
        _ offsets: Range<Offset>,
        of content: RemoteExtent.Content,
        _ cache: inout BlockCache
    ) -> Bool {
        guard let index = cache.extents[content]?.index else {
            if cache.extents[content] == nil {
                let range = fitsOneRequest(content.batchBytes) ? content.range : content.indexRange
                let request = DownloadRequest(content: content, index: nil, range: range)
                guard cache.startReadAhead(request, stream: stream, now: now) else { return false }
            }
            bytesAhead += content.batchBytes
            downloadsAhead += 1
            return true
        }
        var blocks = index.blocks(from: offsets.lowerBound).prefix {
            $0.offsets.lowerBound < offsets.upperBound
        }
        while let first = blocks.first, !isFull {
            var range = cache.download(at: first.range.lowerBound, of: content)?.range
            if range == nil {
                let missing = blocks.prefix {
                    cache.download(at: $0.range.lowerBound, of: content) == nil
                }
                let request = DownloadRequest(
                    content: content,
                    index: index,
                    range: first.range.lowerBound..<endOfRequest(from: first, within: missing)
                )
                guard cache.startReadAhead(request, stream: stream, now: now) else { return false }
                range = request.range
            }
            let end = range?.upperBound ?? first.range.upperBound
            bytesAhead += end - first.range.lowerBound
            downloadsAhead += 1
            blocks = blocks.drop { $0.range.lowerBound < end }
        }
        return true
    }

    private func endOfRequest(
        from first: ExtentIndex.Block,
        within missing: ArraySlice<ExtentIndex.Block>
    ) -> Int {
        let start = first.range.lowerBound
        if let end = missing.last?.range.upperBound, fitsOneRequest(end - start) { return end }
        let last = missing.last { $0.range.upperBound - start <= requestBytes }
        return (last ?? first).range.upperBound
    }

    /// Whether one request can take `bytes`; a small remainder is not worth its own request.
    private func fitsOneRequest(_ bytes: Int) -> Bool {
        bytes <= min(2 * requestBytes, largestRequest)
    }
}
