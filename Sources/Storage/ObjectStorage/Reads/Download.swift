import Bytes
import KafkaProtocol
import LogStorage
import Platform
import Synchronization

/// The end of a download, successful or not, for any number of waiters on any thread.
package final class DownloadCompletion: Sendable {
    private struct State {
        var hasEnded = false
        var waiters: [(token: Int, body: @Sendable () -> Void)] = []
        var lastToken = 0
    }

    private let state = Mutex(State())

    /// Calls `body` when the download ends; at once if it has.
    ///
    /// - Returns: The token for ``forget(_:)``.
    package func notify(_ body: @escaping @Sendable () -> Void) -> Int {
        let token = state.withLock { state -> Int? in
            guard !state.hasEnded else { return nil }
            state.lastToken += 1
            state.waiters.append((state.lastToken, body))
            return state.lastToken
        }
        if token == nil { body() }
        return token ?? 0
    }

    /// Removes a waiter.
    ///
    /// - Returns: True if the waiter was not called, and now never will be.
    @discardableResult
    package func forget(_ token: Int) -> Bool {
        state.withLock { state in
            guard let index = state.waiters.firstIndex(where: { $0.token == token }) else {
                return false
            }
            state.waiters.remove(at: index)
            return true
        }
    }

    func end() {
        let waiters = state.withLock { state in
            state.hasEnded = true
            defer { state.waiters = [] }
            return state.waiters
        }
        for waiter in waiters { waiter.body() }
    }
}

/// One ranged GET within an extent: its index, some adjacent blocks, or all of it.
struct DownloadRequest: Sendable {
    /// The checked content of a response.
    struct Checked: Sendable {
        let index: ExtentIndex
        /// The requested blocks up to the first damaged one.
        let blocks: [RemoteBlock]
    }

    let content: RemoteExtent.Content
    /// The extent's index; `nil` if the range begins with it.
    let index: ExtentIndex?
    let range: Range<Int>

    func check(_ bytes: ByteSlice, from store: any ObjectSource) throws(ObjectStoreError) -> Checked
    {
        guard bytes.count == range.count else {
            throw store.damage(in: content, "\(bytes.count) bytes came instead of \(range.count)")
        }
        guard let index = index ?? ExtentIndex(bytes.prefix(content.indexBytes), of: content) else {
            throw store.damage(in: content, "the index at byte \(content.position) is damaged")
        }
        var blocks: [RemoteBlock] = []
        for block in index.blocks where range.overlaps(block.range) {
            let start = block.range.lowerBound - range.lowerBound
            guard let checked = RemoteBlock(bytes[start..<start + block.range.count], as: block)
            else {
                guard blocks.isEmpty, self.index != nil else { break }
                let position = block.range.lowerBound
                throw store.damage(in: content, "the block at byte \(position) is damaged")
            }
            blocks.append(checked)
        }
        return Checked(index: index, blocks: blocks)
    }
}

extension ObjectSource {
    func damage(in content: RemoteExtent.Content, _ detail: String) -> ObjectStoreError {
        error(.damaged, content.object.key, detail)
    }
}

/// A GET from its request until its eviction; its blocks share one buffer, and are evicted
/// together.
final class Download: @unchecked Sendable {
    // Unchecked: its mutable state is guarded by the lock around its `BlockCache`.

    enum State {
        case queued
        case inFlight
        case loaded([RemoteBlock])
        /// Until then, readers get the error without another request.
        case failed(ObjectStoreError, until: MonotonicTime)
    }

    /// Why it must not be evicted.
    enum Reservation {
        /// A reader has waited for it, and has not seen it yet.
        case awaited
        /// A fetch has asked for it without waiting, and may come back for it.
        case polled
        /// A sequential reader has not passed it yet.
        case readAhead
    }

    /// The cost of an entry besides its bytes; it also bounds the number of entries.
    static let overhead = 512

    let request: DownloadRequest
    /// Identifies the partition that it was made for.
    let stream: UInt64
    let requestedAt: MonotonicTime
    let completion = DownloadCompletion()
    var state = State.queued
    var reservation: Reservation?
    /// The part of the object that this download covers; it ends before a damaged block.
    var range: Range<Int>
    /// The bytes that it is charged in the cache.
    var charge = 0
    /// The end of the last block that a fetch has seen.
    var servedEnd = 0
    weak var loan: Loan?

    fileprivate(set) var lastUsed: MonotonicTime = 0
    fileprivate unowned var list: DownloadList?
    fileprivate unowned var older: Download?
    fileprivate unowned var newer: Download?

    init(_ request: DownloadRequest, stream: UInt64, now: MonotonicTime) {
        self.request = request
        self.stream = stream
        requestedAt = now
        range = request.range
    }

    var cost: Int { request.range.count + Self.overhead }

    func unlink() {
        guard let list else { return }
        if let older { older.newer = newer } else { list.oldest = newer }
        if let newer { newer.older = older } else { list.newest = older }
        list.bytes -= charge
        (self.list, older, newer) = (nil, nil, nil)
    }
}

/// Downloads in the order of their last use; it does not own them.
final class DownloadList {
    fileprivate(set) unowned var oldest: Download?
    fileprivate(set) unowned var newest: Download?
    fileprivate(set) var bytes = 0

    /// Moves a download here from wherever it is.
    func append(_ download: Download, at now: MonotonicTime) {
        download.unlink()
        (download.list, download.older, download.lastUsed) = (self, newest, now)
        if let newest { newest.newer = download } else { oldest = download }
        newest = download
        bytes += download.charge
    }
}

/// Keeps a download's buffer alive while responses hold slices of it, also after its eviction.
final class Loan: Sendable {
    /// The bytes of all buffers that are on loan.
    final class Total: Sendable {
        let bytes = Atomic<Int>(0)
    }

    private let buffer: ByteSlice
    private let bytes: Int
    private let total: Total

    init(of buffer: ByteSlice, bytes: Int, in total: Total) {
        self.buffer = buffer
        self.bytes = bytes
        self.total = total
        total.bytes.add(bytes, ordering: .relaxed)
    }

    deinit { total.bytes.subtract(bytes, ordering: .relaxed) }
}
