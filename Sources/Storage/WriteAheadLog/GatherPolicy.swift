/// Decides whether a group commit starts at once or waits for requests that are on their way.
///
/// Producers that wait for their response send again soon after a group is durable. The policy
/// remembers how many were active at once: the records of a group plus those that arrived while it
/// was written. If they were many, it expects as many again, and the next group waits until three
/// quarters of them have arrived; the rest keep the processors busy during the fdatasync. After one
/// timeout, the expectation drops to the number that did arrive. A lone producer never waits, nor
/// does the first after a pause.
///
/// Producers that send on a timer do not send sooner after a response, so waiting for them only
/// adds to their latency. When more than one wait in five times out, the next waits are skipped.
struct GatherPolicy {
    enum Decision: Equatable {
        case write
        /// Write when ``isEnough(records:bytes:)`` or after that many nanoseconds.
        case wait(nanoseconds: Int64)
    }

    /// Below this many records there is nothing to gain.
    private static let many = 4

    /// A successful wait earns one credit, and a timeout costs this many.
    private static let timeoutCost = 4
    private static let maxCredit = 4 * timeoutCost
    /// The number of waits that are skipped once the credit is spent.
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

    /// Decides whether the pending records, which have not waited yet, are written now.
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

    /// Records that a wait timed out before enough records arrived.
    mutating func timedOut(records: Int) {
        expected = records
        credit -= Self.timeoutCost + 1
        if credit < 0 { (credit, skipsLeft) = (Self.timeoutCost, Self.skippedWaits) }
    }

    /// Records that a group of `records` is durable, and that `pending` more arrived meanwhile.
    mutating func committed(records: Int, pending: Int, now: Int64) {
        expected = max(expected, records + pending)
        lastCommit = now
    }
}
