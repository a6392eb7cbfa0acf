import NodeCore
import Platform

/// What the loops share to decide whether batches go straight to their segments.
package struct SegmentWriting: Sendable {
    var directWrites = DirectWriteLimits()
    var writeRounds = WriteRoundSwitch(DirectWriteLimits().rounds)
    var directWriteMetrics = DirectWriteMetrics()
    package let flushMeter = FlushMeter()
}

extension SegmentWriting {
    package init(_ limits: DirectWriteLimits, metrics: MetricsRegistry) {
        self.init(
            directWrites: limits,
            writeRounds: WriteRoundSwitch(limits.rounds),
            directWriteMetrics: DirectWriteMetrics(in: metrics)
        )
    }
}
