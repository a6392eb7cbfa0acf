/// Decides whether a group commit starts at once or waits for requests that are on their way.
///
/// Producers that wait for their answer come back soon after a group is durable. The policy
/// remembers how many were seen at work at once: the records of a group and those that came while
/// it was written. When they were many it expects as many again, and lets the next group wait until
/// three quarters of them are there; the others keep the processors busy during the fdatasync. One
/// timeout is enough to forget: the expectation drops to what was there. A lone producer, and
/// whoever comes after a pause, never waits.
///
/// Producers that send by a timer do not come sooner for an answer, so waiting for them only adds to
/// their latency. When more than one wait in five times out, the next waits are skipped.
struct GatherPolicy {
    enum Decision: Equatable {
        case write
        /// Write when ``isEnough(records:bytes:)`` or after that many nanoseconds.
        case wait(nanoseconds: Int64)
    }

    /// Below this many records there is nothing to gain.
    private static let many = 4

    /// A wait that is long enough earns one credit, and a timeout costs this many.
    private static let timeoutCost = 4
    private static let maxCredit = 4 * timeoutCost
    /// So many waits are skipped once the credit is spent.
    static let skippedWaits = 256

    private let maxWait: Int64
    private var credit = maxCredit
    private var skipsLeft = 0
    private let enoughBytes: Int
    private(set) var expected = 0
    private var lastCommit = Int64.min

    init(maxWaitNanoseconds: Int64, enoughBytes: Int) {
        maxWait = maxWaitNanoseconds
        self.enoughBytes = enoughBytes
    }

    init(_ profile: WALProfile) {
        self.init(maxWaitNanoseconds: profile.maxWaitNanoseconds, enoughBytes: profile.gatherBytes)
    }

    func isEnough(records: Int, bytes: Int) -> Bool {
        expected < Self.many || records >= expected - expected / 4 || bytes >= enoughBytes
    }

    /// What to do with what is pending, not having waited yet.
    mutating func decide(records: Int, bytes: Int, now: Int64) -> Decision {
        if lastCommit == .min || now - lastCommit > 4 * maxWait { expected = 0 }
        if isEnough(records: records, bytes: bytes) { return .write }
        guard skipsLeft == 0 else {
            skipsLeft -= 1
            expected = records
            return .write
        }
        credit = min(credit + 1, Self.maxCredit)
        return .wait(nanoseconds: maxWait)
    }

    /// The wait is over and not enough has come.
    mutating func timedOut(records: Int) {
        expected = records
        credit -= Self.timeoutCost + 1
        if credit < 0 { (credit, skipsLeft) = (Self.timeoutCost, Self.skippedWaits) }
    }

    /// A group of so many records is durable, and so many have come meanwhile.
    mutating func committed(records: Int, pending: Int, now: Int64) {
        expected = max(expected, records + pending)
        lastCommit = now
    }
}
