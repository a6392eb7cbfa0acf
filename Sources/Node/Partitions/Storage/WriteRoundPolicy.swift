import NodeCore
import Platform

/// Decides when one loop's next round of direct writes begins, and which partitions it takes.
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

    /// A cloud volume makes up for a pause of about this length.
    private static let shortGather = Int64.milliseconds(15)
    /// Writes that are so small that the disk's operations are the limit are worth a longer wait.
    private static let longGather = Int64.milliseconds(50)
    /// So is any time for which the WAL's queue still keeps the disk busy, up to this limit.
    private static let longestGather = Int64.milliseconds(250)
    /// Larger writes are no cheaper per byte, so a round does not wait for them to grow.
    private static let largeWriteBytes = 256 << 10

    private let leastBytes: Int
    /// The limit on a round, which all its produces wait for.
    private let roundBytes: Int
    /// The bytes that waited for the last round or behind it, which producers keep in flight.
    var expectedBytes = Int.max

    init(_ limits: DirectWriteLimits.Rounds, loops: Int = 1) {
        leastBytes = limits.leastPartitionBytes
        roundBytes = limits.bytes / min(loops, 4)
    }

    /// Whether a round should begin with these candidates, after it has waited that long for more.
    func isGathered(_ candidates: [Candidate], after waited: Int64, walBacklog: Int64) -> Bool {
        let bytes = candidates.reduce(0) { $0 + $1.waitingBytes }
        let average = bytes / max(1, candidates.count)
        if bytes >= roundBytes || average >= Self.largeWriteBytes { return true }
        if bytes >= expectedBytes, average >= leastBytes { return true }
        guard average < 2 * leastBytes else { return waited >= Self.shortGather }
        return waited >= min(max(Self.longGather, walBacklog), Self.longestGather)
    }

    /// Chooses the way of each candidate; the first have waited longest.
    ///
    /// Older bytes get half of a round, so the partitions change over from the WAL a few at a time.
    func choose(among candidates: [Candidate]) -> [Choice] {
        var (bytes, olderBytes) = (0, 0)
        return candidates.map { candidate in
            guard candidate.waitingBytes >= leastBytes,
                olderBytes < roundBytes / 2 || candidate.olderBytes <= candidate.waitingBytes
            else { return .wal }
            guard bytes < roundBytes else { return .laterRound }
            bytes += candidate.waitingBytes + candidate.olderBytes
            olderBytes += candidate.olderBytes
            return .round
        }
    }
}
