import KafkaProtocol

/// Which letters of one dead-letter partition are not sent back yet.
///
/// It is stored as a committed offset. The metadata names the later letters that were sent alone,
/// each by its distance from the one before, the first from the offset: `sent:3,1,20`.
package struct RequeueProgress: Sendable, Equatable {
    /// The default of `offset.metadata.max.bytes`.
    private static let maxMetadataBytes = 4_096
    private static let prefix = "sent:"

    package let partition: TopicPartition
    /// From the first letter that is neither sent nor skipped to the end of the run.
    package private(set) var rest: Range<Int64>
    /// The letters that were sent individually; none is before `rest`.
    private var sentAlone: Set<Int64> = []

    package init(
        of partition: TopicPartition,
        in bounds: Range<Int64>,
        _ commit: RequeueTransport.Commit?
    ) {
        (self.partition, rest) = (partition, bounds)
        // A position beyond the end belongs to an earlier topic of this name.
        guard let commit, (0...max(0, bounds.upperBound)).contains(commit.offset) else { return }
        if commit.metadata.hasPrefix(Self.prefix) {
            var offset = commit.offset
            for text in commit.metadata.dropFirst(Self.prefix.count).split(separator: ",") {
                guard let distance = Int64(text), distance >= 0,
                    distance < bounds.upperBound - offset
                else { break }
                offset += distance
                sentAlone.insert(offset)
            }
        }
        advance(to: commit.offset)
    }

    /// Whether the letter was sent back or skipped.
    package func isDone(_ offset: Int64) -> Bool {
        offset < rest.lowerBound || sentAlone.contains(offset)
    }

    var commit: RequeueTransport.Commit {
        let offsets = sentAlone.sorted()
        let distances = zip(offsets, [rest.lowerBound] + offsets).map { "\($0 - $1)" }
        return (
            rest.lowerBound, offsets.isEmpty ? "" : Self.prefix + distances.joined(separator: ",")
        )
    }

    mutating func advance(to offset: Int64) {
        rest = min(max(offset, rest.lowerBound), rest.upperBound)..<rest.upperBound
        sentAlone = sentAlone.filter { [rest] in $0 >= rest.lowerBound }
    }

    package mutating func end(at offset: Int64) { rest = rest.clamped(to: .min..<offset) }

    /// The progress once this letter is sent alone; `nil` if that cannot be stored.
    func adding(_ offset: Int64) -> RequeueProgress? {
        guard !isDone(offset) else { return self }
        var progress = self
        progress.sentAlone.insert(offset)
        var first = rest.lowerBound
        while progress.sentAlone.contains(first) { first += 1 }
        progress.advance(to: first)
        return progress.commit.metadata.utf8.count <= Self.maxMetadataBytes ? progress : nil
    }
}
