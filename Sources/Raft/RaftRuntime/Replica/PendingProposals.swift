import Bytes
import Raft

/// The callers that wait until an entry of one replica is applied, in the order of their entries.
struct PendingProposals {
    struct Waiter {
        let index: LogIndex
        let term: Term
        let resume: (Result<ByteSlice, RaftError>) -> Void
    }

    private var waiters: [Waiter] = []

    mutating func add(
        _ index: LogIndex,
        in term: Term,
        _ resume: @escaping (Result<ByteSlice, RaftError>) -> Void
    ) {
        waiters.append(Waiter(index: index, term: term, resume: resume))
    }

    /// Takes the first waiter if its entry is at or below `index`; once resumed, it may add another.
    mutating func take(through index: LogIndex) -> Waiter? {
        !waiters.isEmpty && waiters[0].index <= index ? waiters.remove(at: 0) : nil
    }

    mutating func takeAll() -> [Waiter] {
        defer { waiters = [] }
        return waiters
    }
}
