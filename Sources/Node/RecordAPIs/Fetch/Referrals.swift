import KafkaProtocol
import Platform

/// The followers to which the consumers of one connection were referred (KIP-392).
///
/// A follower may lack records that the leader has: its log may start later, or a segment may be
/// damaged. A consumer that asks the leader for the same offset again got nothing from the
/// follower, so the leader serves it for a while.
struct Referrals {
    private struct Referral {
        let offset: Offset
        let at: MonotonicTime
        var staysUntil = MonotonicTime.min
    }
    /// The time within which a repeated offset means that the referral failed.
    ///
    /// It exceeds the five minutes for which librdkafka may stay with a follower that has no
    /// records for it.
    static let memory = Nanoseconds.seconds(360)
    static let stay = Nanoseconds.seconds(300)
    private static let most = 10_000

    private var referrals: [UInt64: Referral] = [:]

    /// Whether a consumer that asks for an offset may be sent to a follower.
    mutating func mayRefer(_ groupID: UInt64, at offset: Offset, now: MonotonicTime) -> Bool {
        guard var known = referrals[groupID] else { return true }
        if now < known.staysUntil { return false }
        guard known.offset == offset, now - known.at < Self.memory else { return true }
        known.staysUntil = now + Self.stay
        referrals[groupID] = known
        return false
    }

    /// Records that a consumer was referred to a follower for an offset.
    mutating func refer(_ groupID: UInt64, at offset: Offset, now: MonotonicTime) {
        if referrals.count >= Self.most { referrals = [:] }
        referrals[groupID] = Referral(offset: offset, at: now)
    }
}
