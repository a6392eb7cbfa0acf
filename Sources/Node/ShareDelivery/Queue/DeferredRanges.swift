import KafkaProtocol
import LogStorage
import Platform

/// Where in the log a share group's deferred records are, and when to read them again.
///
/// Every deferred record lies in a span, which may also cover settled records and the window's. The
/// more spans there would be, the wider they become: memory is bounded, and reads get longer.
struct DeferredRanges {
    struct Span {
        var offsets: Range<Offset>
        /// Only records that wait for their key are due before it; `.max` if all do.
        var due: ClusterTime
    }

    static let maxSpans = 4_096

    /// Ascending, without overlap.
    private(set) var spans: [Span] = []
    private(set) var earliestDue = ClusterTime.max

    var isEmpty: Bool { spans.isEmpty }
    var start: Offset { spans.first?.offsets.lowerBound ?? .max }
    var end: Offset { spans.last?.offsets.upperBound ?? 0 }
    var byteCount: Int { spans.capacity * MemoryLayout<Span>.stride }

    func spans(in offsets: Range<Offset>) -> [Span] {
        spans[indices(of: offsets)].map {
            Span(offsets: $0.offsets.clamped(to: offsets), due: $0.due)
        }
    }

    /// The first offset from `offset` on that a span covers.
    func firstOffset(from offset: Offset) -> Offset? {
        spans[indices(of: offset..<Offset.max)].first.map { max(offset, $0.offsets.lowerBound) }
    }

    /// No record is deferred from the result up to `offset`.
    func end(before offset: Offset) -> Offset {
        spans[indices(of: 0..<offset)].last.map { min(offset, $0.offsets.upperBound) } ?? 0
    }

    /// Among the spans that begin below `bound`, returns the one due first and the due ones after
    /// it.
    func firstDue(at now: ClusterTime, before bound: Offset) -> Range<Offset>? {
        guard earliestDue <= now,
            let first = indices(of: 0..<bound).min(by: { spans[$0].due < spans[$1].due }),
            let last = spans[first...].prefix(while: { $0.due <= now }).last
        else { return nil }
        return spans[first].offsets.lowerBound..<last.offsets.upperBound
    }

    /// The stretches between the spans that are due.
    func waitingOffsets(at now: ClusterTime) -> [Range<Offset>] {
        spans.split { $0.due <= now }.map {
            $0[$0.startIndex].offsets.lowerBound..<$0[$0.endIndex - 1].offsets.upperBound
        }
    }

    /// `new` ascend, and may overlap the present ones.
    mutating func add(_ new: [Span]) {
        guard let first = new.first, let last = new.last else { return }
        let indices = indices(of: first.offsets.lowerBound..<last.offsets.upperBound)
        let all = (spans[indices] + new).sorted { $0.offsets.lowerBound < $1.offsets.lowerBound }
        spans.replaceSubrange(indices, with: Self.joined(all, upTo: 0))
        earliestDue = new.reduce(earliestDue) { min($0, $1.due) }
        guard spans.count > Self.maxSpans else { return }
        // Any two neighbours are then wider than this together, which leaves half as many at most.
        spans = Self.joined(spans, upTo: (end - start) / Int64(Self.maxSpans / 4))
        precondition(spans.count <= Self.maxSpans, "\(spans.count) spans remain after widening")
    }

    mutating func remove(_ offsets: Range<Offset>) {
        let indices = indices(of: offsets)
        guard let first = spans[indices].first, let last = spans[indices].last else { return }
        let rest = [
            Span(offsets: first.offsets.clamped(to: .min..<offsets.lowerBound), due: first.due),
            Span(offsets: last.offsets.clamped(to: offsets.upperBound..<Offset.max), due: last.due),
        ]
        spans.replaceSubrange(indices, with: rest.filter { !$0.offsets.isEmpty })
        earliestDue = spans.reduce(.max) { min($0, $1.due) }
        if spans.isEmpty { spans = [] }
    }

    mutating func markDue(_ offsets: Range<Offset>) {
        for index in indices(of: offsets) { (spans[index].due, earliestDue) = (.min, .min) }
    }

    /// Joins the spans that overlap, and neighbours that are at most `width` long together.
    private static func joined(_ spans: [Span], upTo width: Int64) -> [Span] {
        var joined: [Span] = []
        for span in spans {
            guard let last = joined.last,
                span.offsets.lowerBound < last.offsets.upperBound
                    || span.offsets.upperBound - last.offsets.lowerBound <= width
            else {
                joined.append(span)
                continue
            }
            let end = max(last.offsets.upperBound, span.offsets.upperBound)
            joined[joined.count - 1] = Span(
                offsets: last.offsets.lowerBound..<end,
                due: min(last.due, span.due)
            )
        }
        return joined
    }

    private func indices(of offsets: Range<Offset>) -> Range<Int> {
        let first = spans.firstPosition { $0.offsets.upperBound > offsets.lowerBound }
        guard !offsets.isEmpty else { return first..<first }
        return first..<spans[first...].firstPosition { $0.offsets.lowerBound >= offsets.upperBound }
    }
}

extension [DeferredRanges.Span] {
    /// Adds an offset after all others; a span of this many offsets is cheap to read again.
    mutating func add(_ offset: Offset, due: ClusterTime) {
        guard let last, offset - last.offsets.lowerBound < 1_024 else {
            return append(.init(offsets: offset..<offset + 1, due: due))
        }
        self[count - 1] = .init(
            offsets: last.offsets.lowerBound..<offset + 1,
            due: Swift.min(last.due, due)
        )
    }
}
