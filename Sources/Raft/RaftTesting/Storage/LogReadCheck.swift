import Raft
import RaftRuntime

/// Reads a storage in every way, and compares the results with a model.
struct LogReadCheck {
    let storage: any RaftLogStorage
    let waiter: StorageWaiter

    /// Reads the whole content of a reopened storage.
    func content() throws -> LogModel {
        var found = LogModel(hardState: storage.hardState, base: storage.base)
        try expect("firstIndex", storage.firstIndex, found.firstIndex)
        let end = storage.lastIndex + 1
        // A starting replica reads these before any entry is loaded.
        var index = found.firstIndex
        while index < end {
            _ = try value("term(at: \(index))", outcome(of: { try storage.term(at: index) }))
            _ = try value("kind(at: \(index))", outcome(of: { try storage.kind(at: index) }))
            index = index + 1
        }
        if found.firstIndex < end {
            found.entries = try pages(of: found.firstIndex..<end, maxBytes: .max)
        }
        return found
    }

    func compare(with model: LogModel) throws {
        try expect("firstIndex", storage.firstIndex, model.firstIndex)
        try expect("lastIndex", storage.lastIndex, model.lastIndex)
        try expect("base", storage.base, model.base)
        guard model.hasHardState(storage.hardState, base: model.base.index) else {
            throw StorageMismatch("hardState is \(storage.hardState), expected \(model.hardState)")
        }
        let snapshot = waiter.read { try storage.snapshot().metadata }
        try expect("snapshot().metadata", snapshot, .success(model.base))
        for entry in model.entries { try compare(entry) }
        try compareBounds(with: model)
        try compareRanges(with: model)
    }

    private func compare(_ entry: RaftEntry) throws {
        let index = entry.index
        try expectTerm(at: index, .success(entry.term))
        let kind = outcome(of: { try storage.kind(at: index) })
        try expect("kind(at: \(index))", kind, .success(entry.kind))
        try expectEntry(at: index, entry)
    }

    private func compareBounds(with model: LogModel) throws {
        let (base, end) = (model.base.index, model.lastIndex + 1)
        try expectTerm(at: base, .success(model.base.term))
        if base > LogIndex(1) { try expectTerm(at: base - 1, .failure(.compacted)) }
        try expectTerm(at: end, .failure(.beyondLastIndex))
        try expectEntry(at: base, nil)
        try expectEntry(at: end, nil)
        let outside: [(Range<LogIndex>, RaftLogReadError)] = [
            (base..<end, .compacted), (end..<end + 1, .beyondLastIndex),
        ]
        for (range, error) in outside {
            let found = waiter.read { try storage.entries(in: range, maxBytes: .max) }
            try expect("entries(in: \(range))", found, .failure(error))
        }
    }

    private func compareRanges(with model: LogModel) throws {
        for entries in [model.entries, Array(model.entries.dropFirst().dropLast())] {
            guard let first = entries.first, let last = entries.last else { continue }
            let range = first.index..<last.index + 1
            for maxBytes in [0, 200, Int.max] {
                for (found, entry) in zip(try pages(of: range, maxBytes: maxBytes), entries) {
                    try expect("an entry of entries(in: \(range))", found, entry)
                }
            }
        }
    }

    /// Reads all entries of the range, page by page.
    private func pages(of range: Range<LogIndex>, maxBytes: Int) throws -> [RaftEntry] {
        var all: [RaftEntry] = []
        while range.lowerBound + all.count < range.upperBound {
            let rest = range.lowerBound + all.count..<range.upperBound
            let call = "entries(in: \(rest), maxBytes: \(maxBytes))"
            let read = waiter.read { try storage.entries(in: rest, maxBytes: maxBytes) }
            let page = try value(call, read)
            guard !page.isEmpty else { throw StorageMismatch("\(call) returned no entry") }
            guard rest.lowerBound + page.count <= rest.upperBound else {
                throw StorageMismatch("\(call) returned \(page.count) entries")
            }
            let bytes = page.reduce(0) { $0 + $1.byteCount }
            guard page.count == 1 || bytes <= maxBytes else {
                throw StorageMismatch("\(call) returned \(page.count) entries of \(bytes) bytes")
            }
            all += page
        }
        return all
    }

    private func expectTerm(at index: LogIndex, _ term: Result<Term, RaftLogReadError>) throws {
        try expect("term(at: \(index))", outcome(of: { try storage.term(at: index) }), term)
    }

    private func expectEntry(at index: LogIndex, _ entry: RaftEntry?) throws {
        try expect("get(\(index))", waiter.read { try storage.get(index) }, .success(entry))
    }

    private func value<Value>(
        _ call: String,
        _ result: Result<Value, RaftLogReadError>
    ) throws -> Value {
        try result.mapError { StorageMismatch("\(call) threw \($0)") }.get()
    }

    private func expect<Value: Equatable>(
        _ call: @autoclosure () -> String,
        _ found: Value,
        _ expected: Value
    ) throws {
        guard found != expected else { return }
        // Payloads are described by their size alone.
        let looksEqual = "\(found)" == "\(expected)"
        throw StorageMismatch(
            "\(call()) is \(found), " + (looksEqual ? "with other bytes" : "expected \(expected)")
        )
    }
}
