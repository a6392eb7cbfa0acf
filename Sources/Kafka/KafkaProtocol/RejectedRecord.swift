/// A record that breaks a rule of its topic; the producer may send the others again (KIP-467).
package struct RejectedRecord: Equatable, Sendable {
    /// The raw values are the messages of a Produce response.
    package enum Reason: String, Sendable {
        case missingKey = "no key, which a compacted topic requires"
        case timestamp = "a timestamp outside the range that the topic allows"
    }

    /// The most rejected records that are reported per batch, and per response beyond the first of
    /// each batch.
    package static let limit = 10_000

    /// The record's index in the batch.
    package let index: Int32
    /// `nil` if another node gave a reason that is not one of these.
    package let reason: Reason?

    package init(index: Int32, reason: Reason?) {
        self.index = index
        self.reason = reason
    }
}
