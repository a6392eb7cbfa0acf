import KafkaProtocol
import Platform

extension PartitionLog {
    package func damage(of segment: Segment) -> [SegmentDamage] {
        let path = segment.files.logPath
        return damage.filter { $0.path == path }
    }

    package var damagedOffsetCount: Int64 {
        damage.reduce(0) { $0 + ($1.offsets.upperBound - $1.offsets.lowerBound) }
    }

    /// The segment as it is now; `nil` once it was dropped or replaced.
    package func current(_ segment: Segment) -> Segment? {
        segments.last { $0.files === segment.files }
    }

    /// Records the findings of a complete survey; reads can then begin right after each damaged
    /// range.
    package func setSurveyed(_ ranges: [DamagedRange], of segment: Segment) {
        segment.files.resumePoints = ranges.map {
            SegmentIndex.Location(position: $0.bytes.upperBound, baseOffset: $0.offsets.upperBound)
        }
        // The file may have been restored under a descriptor that is still open.
        segment.files.close()
        setDamage(ranges.map { SegmentDamage($0, of: segment) }, of: segment)
    }
}

extension SegmentDamage {
    package init(_ range: DamagedRange, of segment: Segment) {
        self.init(
            path: segment.files.logPath,
            offsets: range.offsets,
            position: range.bytes.lowerBound,
            reason: range.reason
        )
    }
}
