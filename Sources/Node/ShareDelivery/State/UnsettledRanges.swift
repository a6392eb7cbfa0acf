import Bytes
import KafkaProtocol
import LogStorage
import Platform

/// A share group's unsettled ranges, ascending; neighbours with the same outcome are one range.
///
/// Waiting jobs between settled ones can make millions of them, so they are kept in pages, and a
/// change rewrites only the pages that it touches.
package struct UnsettledRanges: Sendable, Equatable, Sequence {
    /// More ranges than this are packed, in memory and in the encoding; no leader below feature
    /// level 4 makes so many.
    static let maxPlainCount = 32_768

    private var pages: [RangePage] = []
    package private(set) var count = 0
    private(set) var byteCount = 0
    private(set) var archivingCount: Int64 = 0

    init() {}

    init(_ builder: consuming Builder) { replace(0..<0, with: builder.finish()) }

    package var isEmpty: Bool { pages.isEmpty }
    var start: Offset? { pages.first?.offsets.lowerBound }
    var end: Offset? { pages.last?.offsets.upperBound }

    package static func == (left: Self, right: Self) -> Bool {
        left.count == right.count && (left.pages == right.pages || left.elementsEqual(right))
    }

    package func makeIterator() -> Iterator { overlapping(0..<Offset.max) }

    /// The parts of the ranges within `offsets`, and then `last`.
    func overlapping(_ offsets: Range<Offset>, then last: ShareUpdate? = nil) -> Iterator {
        Iterator(pages: pages[indices(of: offsets)], offsets: offsets, last: last)
    }

    func records(in offsets: Range<Offset>) -> RecordCounts {
        pages[indices(of: offsets)].reduce(into: RecordCounts()) { counts, page in
            let isWhole = page.offsets.clamped(to: offsets) == page.offsets
            counts.add(isWhole ? page.records : RecordCounts(page.ranges, in: offsets))
        }
    }

    func archiving(in offsets: Range<Offset>, limit: Int) -> [ShareUpdate] {
        var found: [ShareUpdate] = []
        guard archivingCount > 0 else { return found }
        for page in pages[indices(of: offsets)] where page.records.archiving > 0 {
            for range in page.ranges where range.isArchiving && range.offsets.overlaps(offsets) {
                guard found.count < limit else { return found }
                found.append(ShareUpdate(range.offsets.clamped(to: offsets), range.outcome))
            }
        }
        return found
    }

    /// Replaces each range near `updates`, and `added` after the last, by what `change` builds.
    mutating func rewrite(
        near updates: [ShareUpdate],
        adding added: ShareUpdate?,
        _ change: (ShareUpdate, inout Builder) -> Void
    ) {
        guard let first = updates.first?.offsets, let last = updates.last?.offsets else { return }
        // With a neighbour on each side, which may be joined.
        let touched = indices(of: first.lowerBound..<last.upperBound)
        let indices = (touched.lowerBound - 1..<touched.upperBound + 1).clamped(to: pages.indices)
        var builder = Builder(besides: count)
        for page in pages[indices] {
            let next = updates.firstPosition { $0.offsets.upperBound >= page.offsets.lowerBound }
            if next < updates.count && updates[next].offsets.lowerBound <= page.offsets.upperBound
                || added?.offsets.lowerBound == page.offsets.upperBound
            {
                for range in page.ranges { change(range, &builder) }
            } else {
                builder.add(page)
            }
        }
        if let added { change(added, &builder) }
        replace(indices, with: builder.finish())
    }

    private mutating func replace(_ indices: Range<Int>, with new: [RangePage]) {
        func tally(_ page: RangePage, _ sign: Int) {
            count += sign * page.count
            byteCount += sign * page.byteCount
            archivingCount += Int64(sign) * page.records.archiving
        }
        for page in pages[indices] { tally(page, -1) }
        for page in new { tally(page, 1) }
        pages.replaceSubrange(indices, with: new)
        precondition(
            pages.isEmpty == (count == 0) && archivingCount >= 0,
            "\(pages.count) pages are counted as \(count) ranges, \(archivingCount) records archiving"
        )
    }

    private func indices(of offsets: Range<Offset>) -> Range<Int> {
        let first = pages.firstPosition { $0.offsets.upperBound > offsets.lowerBound }
        return first..<pages[first...].firstPosition { $0.offsets.lowerBound >= offsets.upperBound }
    }

    /// Layout: pages u32, then each ``RangePage``.
    func writePacked(to out: inout ByteWriter) {
        out.write(UInt32(pages.count))
        for page in pages { page.write(to: &out) }
    }

    init(packedIn reader: inout ByteReader) throws(MalformedBytes) {
        for _ in 0..<(try reader.readUInt32()) {
            let page = try RangePage(from: &reader)
            guard page.offsets.lowerBound >= end ?? 0 else {
                throw .invalidLength(page.offsets.lowerBound.rawValue)
            }
            replace(pages.count..<pages.count, with: [page])
        }
    }

    package struct Iterator: IteratorProtocol, Sequence {
        fileprivate var pages: ArraySlice<RangePage>
        fileprivate let offsets: Range<Offset>
        fileprivate var last: ShareUpdate?
        fileprivate var ranges: ArraySlice<ShareUpdate> = []

        package mutating func next() -> ShareUpdate? {
            while ranges.isEmpty, let all = pages.popFirst()?.ranges {
                let rest = all[all.firstPosition { $0.offsets.upperBound > offsets.lowerBound }...]
                ranges = rest[..<rest.firstPosition { $0.offsets.lowerBound >= offsets.upperBound }]
            }
            guard !offsets.isEmpty, let range = ranges.popFirst() else { return last.take() }
            return ShareUpdate(range.offsets.clamped(to: offsets), range.outcome)
        }
    }

    /// Makes pages of ascending ranges.
    struct Builder {
        private var pages: [RangePage] = []
        private var ranges: [ShareUpdate] = []
        private var count: Int

        /// `count` other ranges exist already.
        init(besides count: Int = 0) { self.count = count }

        mutating func add(_ offsets: Range<Offset>, _ outcome: ShareUpdate.Outcome) {
            guard !offsets.isEmpty else { return }
            if let last = ranges.last, last.offsets.upperBound == offsets.lowerBound,
                last.outcome == outcome
            {
                ranges[ranges.count - 1].offsets = last.offsets.lowerBound..<offsets.upperBound
                return
            }
            if ranges.count == RangePage.capacity { closePage() }
            ranges.append(ShareUpdate(offsets, outcome))
        }

        fileprivate mutating func add(_ page: RangePage) {
            guard page.count > RangePage.capacity / 4 else {
                return page.ranges.forEach { add($0.offsets, $0.outcome) }
            }
            closePage()
            pages.append(page)
        }

        private mutating func closePage() {
            guard !ranges.isEmpty else { return }
            count += ranges.count
            pages.append(RangePage(ranges, packs: count > UnsettledRanges.maxPlainCount))
            ranges = []
        }

        fileprivate consuming func finish() -> [RangePage] {
            closePage()
            return pages
        }
    }
}
