import KafkaProtocol
import Platform

/// Estimates from periodic samples how long a partition's slowest voter has been behind its leader.
///
/// Each sample marks where the leader's log ends. The slowest voter has been behind since the
/// earliest mark that it has not reached; a voter that has reached all marks is not behind. So
/// nothing is known between two samples, and a voter has at least that interval to catch up.
struct ReplicationLag: Sendable {
    private struct Mark {
        let nanoseconds: MonotonicTime
        let end: UInt64
    }
    private static let limit = 128

    /// The leader's term.
    let term: LeaderEpoch
    /// Ascending in both time and log end.
    private var marks: [Mark] = []

    init(term: LeaderEpoch) { self.term = term }

    /// Takes a sample at `now`, when the leader's log ends at `end` and the slowest voter is known
    /// to have everything through `slowest`.
    ///
    /// - Returns: The lag.
    mutating func sample(at now: MonotonicTime, end: UInt64, slowest: UInt64) -> Nanoseconds {
        marks.removeAll { $0.end <= slowest }
        if end > slowest, end > marks.last?.end ?? 0 {
            if marks.count == Self.limit { thin() }
            marks.append(Mark(nanoseconds: now, end: end))
        }
        return marks.first.map { max(0, now - $0.nanoseconds) } ?? 0
    }

    /// Drops every other mark, but keeps the first, which records when the lag began.
    private mutating func thin() {
        marks = stride(from: 0, to: marks.count, by: 2).map { marks[$0] }
    }
}
