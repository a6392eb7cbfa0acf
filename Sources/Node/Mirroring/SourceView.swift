import KafkaMessages
import Platform

/// What a leader has learned of one partition at the source; confined to the partition's loop.
final class SourceView {
    private static let backoffLimits = Int64.milliseconds(100)...Int64.seconds(3)
    /// In characters; a source may send any text.
    private static let longestReason = 500

    /// Where a copy that has not begun will begin.
    var origin: Int64?
    var leaderEpoch: Int32 = -1
    /// By the monotonic clock, since when every lookup has found an epoch below that of our records.
    var outdatedSince: Int64?
    /// A fetch was out of range, and the source's start and end must say why.
    var isOutOfRange = false
    private var start: Int64 = -1
    /// Only a fetch has the source check ``leaderEpoch`` and the epoch of our last record.
    private(set) var fetchedStart: Int64 = -1
    private(set) var end: Int64 = -1
    private var lastStable: Int64 = -1
    private var lastContact: Int64?
    /// Milliseconds since 1970 at which the source had nothing that the log lacks now.
    private(set) var completeAt: Int64 = 0
    /// An end that the source had at that time, and that the log has not reached.
    private var target: (end: Int64, time: Int64)?

    private var delay: String?
    /// By the monotonic clock.
    private(set) var retryAt: Int64 = .min
    private var backoff: Int64 = 0
    private var suspected: MirrorFailure.Kind?
    private(set) var failure: MirrorFailure?

    func learn(_ data: FetchResponse.PartitionData) {
        (start, end, lastStable) = (data.logStartOffset, data.highWatermark, data.lastStableOffset)
        fetchedStart = start
    }

    /// Takes what ListOffsets has said.
    func learn(start: Int64, end: Int64) { (self.start, self.end) = (start, end) }

    /// A fetch that was sent at `time` has succeeded.
    func heard(at time: Int64, logEnd: Int64) {
        (lastContact, delay, suspected, backoff) = (time, nil, nil, 0)
        if logEnd >= end {
            (completeAt, target) = (time, nil)
        } else if target.map({ logEnd >= $0.end }) ?? true {
            (completeAt, target) = (target?.time ?? completeAt, (end, time))
        }
    }

    func throttled(for milliseconds: Int32) {
        delay = "a quota of the source throttles the link for \(milliseconds) ms"
    }

    /// The partition is tried again, the later the more often that has happened in a row.
    func postpone(_ reason: String, at now: Int64) {
        delay = String(reason.prefix(Self.longestReason))
        retryAt = now + backoff
        backoff = min(
            max(2 * backoff, Self.backoffLimits.lowerBound),
            Self.backoffLimits.upperBound
        )
    }

    /// Damage in transit and outdated metadata pass, so only what is found twice is a failure.
    func suspect(_ found: MirrorFailure, at now: Int64) {
        if suspected == found.kind { failure = found }
        suspected = found.kind
        postpone(found.description, at: now)
    }

    func forgetFailure() { (failure, suspected, delay, outdatedSince) = (nil, nil, nil, nil) }

    func report(to status: inout MirrorStatus) {
        (status.sourceStart, status.sourceEnd, status.sourceLastStable) = (start, end, lastStable)
        status.isSourceEndCurrent = status.phase == .starting || status.phase == .copying
        (status.lastContact, status.delay, status.failure) = (lastContact, delay, failure)
    }
}
