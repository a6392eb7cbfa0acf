import KafkaMessages
import Platform

/// The last response of a fetch session, for the partitions that it has left out as unchanged.
final class SessionContact {
    /// Milliseconds since 1970 at which its request was sent.
    var time: Int64 = 0
    /// When the response arrived, by the monotonic clock.
    var arrival = Int64.min
    /// The throttle time of a later response, which a quota has emptied.
    var throttleMilliseconds: Int32 = 0
}

/// A leader's knowledge of one partition at the source; confined to the partition's loop.
final class SourceView {
    private static let backoffLimits = Int64.milliseconds(100)...Int64.seconds(3)
    /// In characters; a source may send any text.
    private static let longestReason = 500
    /// An idle partition is fetched twice a second.
    private static let freshness = Int64.seconds(5)
    /// A source may need a while to read from its bucket.
    private static let longestEmptiness = Int64.seconds(10)

    /// Where a copy that has not begun will begin.
    var origin: Int64?
    /// The source's start, where that has passed the log's end.
    var resumeAt: Int64?
    var leaderEpoch: Int32 = -1
    /// By the monotonic clock, since when every lookup has found an epoch below that of our records.
    var outdatedSince: Int64?
    /// A fetch was out of range, and the source's start and end must say why.
    var isOutOfRange = false
    /// The source's log seems truncated, and a ``LossProbe`` must say why.
    var needsProbe = false
    private(set) var start: Int64 = -1
    /// Only a fetch has the source check ``leaderEpoch`` and the epoch of our last record.
    private(set) var fetchedStart: Int64 = -1
    private(set) var end: Int64 = -1
    private var lastStable: Int64 = -1
    private var lastContact: Int64?
    /// By the monotonic clock, when a fetch last returned ``end``, and when the log last reached
    /// it.
    private(set) var endSeenAt = Int64.min
    private(set) var caughtUpAt = Int64.min
    /// By the monotonic clock, since when responses with free space have had no records from this
    /// offset.
    private var emptiness: (offset: Int64, since: Int64)?
    /// Milliseconds since 1970 at which the source had nothing that the log lacks now.
    private(set) var completeAt: Int64 = 0
    /// The same by the monotonic clock; `nil` if that time precedes this leader's term.
    var completeSince: Int64?
    /// An end offset that the source had at a time by both clocks, and that the log has not reached.
    private var target: (end: Int64, time: Int64, since: Int64)?

    private var delay: String?
    /// By the monotonic clock.
    private(set) var retryAt: Int64 = .min
    private var backoff: Int64 = 0
    private var suspected: (kind: MirrorFailure.Kind, logEnd: Int64)?
    private(set) var failure: MirrorFailure?

    /// While the partition is idle: replaces a call of ``recordContact(at:now:logEnd:)`` per
    /// response.
    private var contact: SessionContact?

    var isIdle: Bool { contact != nil }

    /// The log has all that the source has.
    func becomeIdle(sharing contact: SessionContact) { (self.contact, emptiness) = (contact, nil) }

    func leaveIdle() {
        readContact()
        contact = nil
    }

    private func readContact() {
        guard let contact else { return }
        recordContact(at: contact.time, now: contact.arrival, logEnd: end)
        if contact.throttleMilliseconds > 0 { throttled(for: contact.throttleMilliseconds) }
    }

    func learn(_ data: FetchResponse.PartitionData) {
        (fetchedStart, end) = (data.logStartOffset, data.highWatermark)
        lastStable = data.lastStableOffset
        // A source may leave its start out of a fetch.
        if fetchedStart >= 0 { start = fetchedStart }
    }

    /// Records the result of ListOffsets.
    func learn(start: Int64, end: Int64) { (self.start, self.end) = (start, end) }

    /// The source has responded to a fetch that was sent at `time` as a continuation of the log.
    func sawEnd(at time: Int64, now: Int64) { (lastContact, endSeenAt) = (time, now) }

    /// The source has responded to a fetch for a comparison.
    func compared(at time: Int64) { (lastContact, delay, backoff) = (time, nil, 0) }

    /// Notes a response with free space but no records from `offset`; returns whether that has
    /// lasted too long.
    func sentNothing(from offset: Int64, at now: Int64) -> Bool {
        if emptiness?.offset != offset || offset >= end { emptiness = (offset, now) }
        guard let since = emptiness?.since, now - since > Self.longestEmptiness else {
            return false
        }
        delay = "the source sends no records from offset \(offset), although its log ends at \(end)"
        return true
    }

    /// The log has accepted the records of a fetch that was sent at `time`.
    func recordContact(at time: Int64, now: Int64, logEnd: Int64) {
        sawEnd(at: time, now: now)
        (delay, backoff) = (nil, 0)
        // A response without new records, as after a comparison, refutes no finding.
        if logEnd >= end || logEnd > suspected?.logEnd ?? .min { suspected = nil }
        if logEnd >= end {
            (completeAt, completeSince, caughtUpAt, target) = (time, now, now, nil)
        } else if target.map({ logEnd >= $0.end }) ?? true {
            if let target { (completeAt, completeSince) = (target.time, target.since) }
            target = (end, time, now)
        }
    }

    func throttled(for milliseconds: Int32) {
        delay = "a quota of the source throttles the link for \(milliseconds) ms"
    }

    /// Schedules a retry with exponential backoff.
    ///
    /// A routine reason shows as a delay only if it recurs.
    func postpone(_ reason: String, isRoutine: Bool = false, at now: Int64) {
        if !isRoutine || backoff > 0 { delay = String(reason.prefix(Self.longestReason)) }
        (resumeAt, emptiness) = (nil, nil)
        retryAt = now + backoff
        backoff = min(
            max(2 * backoff, Self.backoffLimits.lowerBound),
            Self.backoffLimits.upperBound
        )
    }

    /// Damage in transit and outdated metadata are temporary, so only a repeated finding is a
    /// failure.
    func suspect(_ found: MirrorFailure, logEnd: Int64, at now: Int64) {
        if suspected?.kind == found.kind { failure = found }
        suspected = (found.kind, logEnd)
        postpone(found.description, at: now)
    }

    func retryAtOnce() { retryAt = .min }

    func fail(with found: MirrorFailure) { failure = found }

    func forgetFailure() {
        (failure, suspected, delay, outdatedSince) = (nil, nil, nil, nil)
        (resumeAt, endSeenAt) = (nil, .min)
    }

    /// `isHeldBack` says that this node, not the source, delays the next fetch.
    func report(to status: inout MirrorStatus, isHeldBack: Bool, at now: Int64) {
        readContact()
        (status.sourceStart, status.sourceEnd, status.sourceLastStable) = (start, end, lastStable)
        let isFetched = status.phase == .starting || status.phase == .copying
        let isBehind = isHeldBack && endSeenAt > .min && status.lastKnownLag ?? 0 > 0
        status.isSourceEndCurrent =
            isFetched && suspected == nil && (now < endSeenAt + Self.freshness || isBehind)
        (status.lastContact, status.delay, status.failure) = (lastContact, delay, failure)
    }
}
