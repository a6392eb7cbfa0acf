import Platform
import Synchronization

/// The segment files that a node keeps open; the least recently used are closed first.
///
/// A response that sends from a file holds a lease on it. There are at most as many leases as
/// cached files, so reads use up to twice `limit` descriptors, plus one per read in progress.
package final class OpenFileCache: Sendable {
    enum Kind: CaseIterable { case log, directLog, index, timeIndex, append, directAppend }

    private struct Key: Hashable {
        let segment: ObjectIdentifier
        let kind: Kind
    }

    private struct State {
        var entries: [Key: (file: File, lastUse: UInt64)] = [:]
        var uses: UInt64 = 0
        var leases = 0
    }

    private let limit: Int
    private let state = Mutex(State())

    package init(limit: Int) {
        precondition(limit > 0, "a cache of \(limit) files")
        self.limit = limit
    }

    /// Files that are open for the cache or for leases.
    package var count: Int { state.withLock { $0.entries.count + $0.leases } }

    func file(
        _ kind: Kind,
        of segment: ObjectIdentifier,
        open: () throws(FileError) -> File
    ) throws(FileError) -> File {
        let key = Key(segment: segment, kind: kind)
        let cached = state.withLock { state -> File? in
            state.uses += 1
            let use = state.uses
            state.entries[key]?.lastUse = use
            return state.entries[key]?.file
        }
        if let cached { return cached }
        let file = try open()
        // The evicted files are returned from the closure, so that they are closed outside the
        // lock.
        _ = state.withLock { state -> [File] in
            let evicted = state.entries.count < limit ? [] : Self.evict(from: &state)
            state.entries[key] = (file, state.uses)
            return evicted
        }
        return file
    }

    /// Evicts the oldest eighth, so that one sort serves many misses.
    private static func evict(from state: inout State) -> [File] {
        let uses = state.entries.values.map(\.lastUse).sorted()
        let newest = uses[uses.count / 8]
        let old = state.entries.filter { $0.value.lastUse <= newest }
        for key in old.keys { state.entries[key] = nil }
        return old.values.map(\.file)
    }

    func close(_ segment: ObjectIdentifier, kinds: [Kind] = Kind.allCases) {
        _ = state.withLock { state in
            kinds.map { state.entries.removeValue(forKey: Key(segment: segment, kind: $0)) }
        }
    }

    /// Leases a file until the returned object is released; `nil` while all leases are taken.
    func lease(_ file: File) -> File? {
        let isGranted = state.withLock { state in
            guard state.leases < limit else { return false }
            state.leases += 1
            return true
        }
        return isGranted ? LeasedFile(file, from: self) : nil
    }

    fileprivate func endLease() { state.withLock { $0.leases -= 1 } }
}

private final class LeasedFile: File, @unchecked Sendable {
    // Unchecked: immutable.
    private let file: File
    private let cache: OpenFileCache

    init(_ file: File, from cache: OpenFileCache) {
        self.file = file
        self.cache = cache
        super.init(path: file.path)
    }

    deinit { cache.endLease() }

    override var descriptor: Int32? { file.descriptor }

    override func read(
        into buffer: UnsafeMutableRawBufferPointer,
        at offset: Int
    ) throws(FileError) -> Int {
        try file.read(into: buffer, at: offset)
    }
}
