/// Decides whether an idle loop busy-polls instead of sleeping.
///
/// If the loop's last waits were short, the next is probably short too, because it is for the
/// response to what the loop just sent. The loop then polls for as long as a short wait may last.
/// After a longer wait it sleeps.
struct ShortWaits {
    /// The longest wait that counts as short, and so the longest that a loop polls.
    ///
    /// It is about the response time of a client or follower on a fast network and disk.
    static let nanoseconds: Int64 = 60_000

    /// Fewer short waits in a row also occur under a light load, as when two followers respond.
    static let leastInARow = 3

    private let hasSpareCore: Bool
    /// When the loop ran out of work; nil while it has some.
    private var since: Int64?
    private var shortInARow = 0

    /// Without a spare core a loop never polls, since it would delay the thread that it waits for.
    init(hasSpareCore: Bool = true) { self.hasSpareCore = hasSpareCore }

    /// Returns whether the loop, which is idle at `now`, should poll again.
    mutating func looksAgain(at now: Int64) -> Bool {
        let began = since ?? now
        since = began
        return hasSpareCore && shortInARow >= Self.leastInARow && now - began < Self.nanoseconds
    }

    /// Whether the loop has nothing to do.
    var isWaiting: Bool { since != nil }

    /// The loop has work again.
    mutating func ended(at now: Int64) {
        guard let began = since else { return }
        shortInARow = now - began < Self.nanoseconds ? shortInARow + 1 : 0
        since = nil
    }
}
