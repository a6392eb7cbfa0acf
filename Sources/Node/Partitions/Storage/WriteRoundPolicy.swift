import NodeCore
import Platform

/// Decides when one loop's next round of direct writes begins, and which partitions it takes.
///
/// Large writes go at once, in rounds that overlap: while the disk writes the partitions of some
/// producers, the others get their responses and send more. Small writes go in one round at a time,
/// with all that producers have in flight, since half of the bytes would take as many operations.
struct WriteRoundPolicy {
    /// The bytes of a queued partition that no segment has yet.
    struct Candidate {
        /// Those that wait for the round, and would otherwise be written twice.
        let waitingBytes: Int
        /// Those that went through the WAL; the partition's next direct write carries them too.
        let olderBytes: Int
    }

    enum Choice {
        case round
        case laterRound
        case wal
    }

    /// What the candidates are waiting for.
    enum Wait {
        /// Other rounds are under way.
        case behindRounds
        /// None is, and the last one has left some of them out; their requests may need nothing else.
        case leftOut
        /// No round has been under way for that long.
        case forBytes(nanoseconds: Nanoseconds, walBacklog: Nanoseconds)
    }

    /// A cloud volume makes up for a pause of about this length.
    private static let shortGather = Nanoseconds.milliseconds(15)
    /// Writes that are so small that the disk's operations are the limit are worth a longer wait.
    private static let longGather = Nanoseconds.milliseconds(50)
    /// So is any time for which the WAL's queue still keeps the disk busy, up to this limit.
    private static let longestGather = Nanoseconds.milliseconds(250)

    private let leastBytes: Int
    private let largeBytes: Int
    /// The limit on a round of small writes, which all its produces wait for.
    private let roundBytes: Int
    /// The limit on a round that others may overlap.
    private let overlappingBytes: Int
    /// The bytes that were in rounds or behind them, which producers keep in flight.
    var expectedBytes = Int.max

    init(_ limits: DirectWriteLimits.Rounds, loops: Int = 1) {
        leastBytes = limits.leastPartitionBytes
        largeBytes = limits.largePartitionBytes
        overlappingBytes = limits.bytes / 8
        roundBytes = limits.bytes / min(loops, 4)
    }

    /// The way of each candidate, of which the first have waited longest; `nil` if they wait on.
    func choose(among candidates: [Candidate], _ wait: Wait) -> [Choice]? {
        let large = countOfLargeWrites(candidates)
        if large > 0 {
            return choose(among: candidates.prefix(large), upTo: overlappingBytes)
                + repeatElement(.laterRound, count: candidates.count - large)
        }
        return isGathered(candidates, wait) ? choose(among: candidates[...], upTo: roundBytes) : nil
    }

    /// The most first candidates that are large on average, and together worth a sync.
    private func countOfLargeWrites(_ candidates: [Candidate]) -> Int {
        var (bytes, count) = (0, 0)
        for (index, candidate) in candidates.enumerated() {
            bytes += candidate.waitingBytes
            let isWorthSync =
                bytes >= overlappingBytes / 4 || index == candidates.count - 1
            if isWorthSync, bytes >= (index + 1) * largeBytes { count = index + 1 }
        }
        return count
    }

    private func isGathered(_ candidates: [Candidate], _ wait: Wait) -> Bool {
        switch wait {
        case .behindRounds: return false
        case .leftOut: return true
        case .forBytes(let waited, let walBacklog):
            let bytes = candidates.reduce(0) { $0 + $1.waitingBytes }
            let average = bytes / max(1, candidates.count)
            if bytes >= roundBytes || bytes >= expectedBytes && average >= leastBytes {
                return true
            }
            guard average < 2 * leastBytes else { return waited >= Self.shortGather }
            return waited >= min(max(Self.longGather, walBacklog), Self.longestGather)
        }
    }

    /// Older bytes get half of a round, so the partitions change over from the WAL a few at a time.
    private func choose(among candidates: ArraySlice<Candidate>, upTo limit: Int) -> [Choice] {
        var (bytes, olderBytes) = (0, 0)
        return candidates.map { candidate in
            guard candidate.waitingBytes >= leastBytes,
                olderBytes < limit / 2
                    || candidate.olderBytes <= candidate.waitingBytes
            else { return .wal }
            guard bytes < limit else { return .laterRound }
            bytes += candidate.waitingBytes + candidate.olderBytes
            olderBytes += candidate.olderBytes
            return .round
        }
    }
}
