import KafkaMessages
import KafkaProtocol
import Platform

/// The last response of a fetch session, for the partitions that it has left out as unchanged.
final class SessionContact {
    /// When its request was sent.
    var time: WallTime = 0
    /// When the response arrived.
    var arrival = MonotonicTime.min
    /// The throttle time of a later response, which a quota has emptied.
    var throttleMilliseconds: Int32 = 0
}

/// A leader's knowledge of one partition at the source; confined to the partition's loop.
final class SourceView {
    /// Where the mirror's next offset lies in the source's log.
    enum Placement: Equatable {
        /// As far as is known.
        case inRange
        /// A fetch was out of range, and a lookup of the source's start and end must say why.
        case outOfRange
        /// The source's start has passed the mirror's end, so the copy continues behind a gap.
        case overtaken(resumeAt: Offset)
    }

    /// Damage in transit and outdated metadata are temporary, so only a repeated finding is a
    /// failure.
    private enum Health {
        case healthy
        /// Found once, when the mirror ended at `logEnd`.
        case suspected(MirrorFailure.Kind, logEnd: Offset)
        /// Until the topic is resumed.
        case failed(MirrorFailure)
    }

    private static let backoffLimits = Nanoseconds.milliseconds(100)...Nanoseconds.seconds(3)
    /// In characters; a source may send any text.
    private static let longestReason = 500
    /// An idle partition is fetched twice a second.
    private static let freshness = Nanoseconds.seconds(5)
    /// A source may need a while to read from its bucket.
    private static let longestEmptiness = Nanoseconds.seconds(10)

    /// Where a copy that has not begun will begin.
    var origin: Offset?
    var placement = Placement.inRange
    var leaderEpoch: LeaderEpoch = -1
    /// Since when every lookup has found an epoch below that of our records.
    var outdatedSince: MonotonicTime?
    /// The source's log seems truncated, and a ``LossProbe`` must say why.
    var needsProbe = false
    private(set) var start: Offset = -1
    /// Only a fetch has the source check ``leaderEpoch`` and the epoch of our last record.
    private(set) var fetchedStart: Offset = -1
    private(set) var end: Offset = -1
    private var lastStable: Offset = -1
    private var lastContact: WallTime?
    /// When a fetch last returned ``end``, and when the log last reached it.
    private(set) var endSeenAt = MonotonicTime.min
    private(set) var caughtUpAt = MonotonicTime.min
    /// Since when responses with free space have had no records from this offset.
    private var emptiness: (offset: Offset, since: MonotonicTime)?
    /// When the source had nothing that the log lacks now.
    private(set) var completeAt: WallTime = 0
    /// The same by the monotonic clock; `nil` if that time precedes this leader's term.
    var completeSince: MonotonicTime?
    /// An end offset that the source had at a time by both clocks, and that the log has not reached.
    private var target: (end: Offset, time: WallTime, since: MonotonicTime)?

    private var delay: String?
    private(set) var retryAt: MonotonicTime = .min
    private var backoff: Nanoseconds = 0
    private var health = Health.healthy

    /// While the partition is idle: replaces a call of ``recordContact(at:now:logEnd:)`` per
    /// response.
    private var contact: SessionContact?

    var isIdle: Bool { contact != nil }

    var failure: MirrorFailure? { if case .failed(let failure) = health { failure } else { nil } }

    var resumeAt: Offset? { if case .overtaken(let offset) = placement { offset } else { nil } }

    /// The source's start may have moved again, so the next fetch or lookup must find it anew.
    private func forgetResumeOffset() { if case .overtaken = placement { placement = .inRange } }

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
        (fetchedStart, end) = (Offset(data.logStartOffset), Offset(data.highWatermark))
        lastStable = Offset(data.lastStableOffset)
        // A source may leave its start out of a fetch.
        if fetchedStart >= 0 { start = fetchedStart }
    }

    /// Records the result of ListOffsets.
    func learn(start: Offset, end: Offset) {
        (self.start, self.end) = (start, end)
        forgetResumeOffset()
    }

    /// The source has responded to a fetch that was sent at `time` as a continuation of the log.
    func sawEnd(at time: WallTime, now: MonotonicTime) { (lastContact, endSeenAt) = (time, now) }

    /// The source has responded to a fetch for a comparison.
    func compared(at time: WallTime) { (lastContact, delay, backoff) = (time, nil, 0) }

    /// Notes a response with free space but no records from `offset`; returns whether that has
    /// lasted too long.
    func sentNothing(from offset: Offset, at now: MonotonicTime) -> Bool {
        if emptiness?.offset != offset || offset >= end { emptiness = (offset, now) }
        guard let since = emptiness?.since, now - since > Self.longestEmptiness else {
            return false
        }
        delay = "the source sends no records from offset \(offset), although its log ends at \(end)"
        return true
    }

    /// The log has accepted the records of a fetch that was sent at `time`.
    func recordContact(at time: WallTime, now: MonotonicTime, logEnd: Offset) {
        sawEnd(at: time, now: now)
        (delay, backoff) = (nil, 0)
        // A response without new records, as after a comparison, refutes no finding.
        if case .suspected(_, let suspectedEnd) = health, logEnd >= end || logEnd > suspectedEnd {
            health = .healthy
        }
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
    func postpone(_ reason: String, isRoutine: Bool = false, at now: MonotonicTime) {
        if !isRoutine || backoff > 0 { delay = String(reason.prefix(Self.longestReason)) }
        forgetResumeOffset()
        emptiness = nil
        retryAt = now + backoff
        backoff = min(
            max(2 * backoff, Self.backoffLimits.lowerBound),
            Self.backoffLimits.upperBound
        )
    }

    func suspect(_ found: MirrorFailure, logEnd: Offset, at now: MonotonicTime) {
        switch health {
        case .suspected(found.kind, _): health = .failed(found)
        case .healthy, .suspected: health = .suspected(found.kind, logEnd: logEnd)
        case .failed(let failure): preconditionFailure("\(found) is found after \(failure)")
        }
        postpone(found.description, at: now)
    }

    func retryAtOnce() { retryAt = .min }

    func fail(with found: MirrorFailure) { health = .failed(found) }

    func forgetFailure() {
        health = .healthy
        delay = nil
        outdatedSince = nil
        endSeenAt = .min
        forgetResumeOffset()
    }

    /// `isHeldBack` says that this node, not the source, delays the next fetch.
    func report(to status: inout MirrorStatus, isHeldBack: Bool, at now: MonotonicTime) {
        readContact()
        (status.sourceStart, status.sourceEnd, status.sourceLastStable) = (start, end, lastStable)
        let isFetched = status.phase == .starting || status.phase == .copying
        let isBehind = isHeldBack && endSeenAt > .min && status.lastKnownLag ?? 0 > 0
        let isHealthy = if case .healthy = health { true } else { false }
        status.isSourceEndCurrent =
            isFetched && isHealthy && (now < endSeenAt + Self.freshness || isBehind)
        (status.lastContact, status.delay, status.failure) = (lastContact, delay, failure)
    }
}
