/// Tracks which idempotent producers may have written to an earlier topic of the same name.
///
/// Such a producer continues its sequence numbers in the new topic (decision 23). The result may
/// include too many producers but never too few, so it needs no records of its own: a snapshot only
/// says that topics were removed, and then every name counts as removed.
struct RemovedTopicNames: Sendable {
    private static let capacity = 256

    /// By name: the lowest producer id that was not allocated when the topic was removed.
    private var limits: [String: Int64] = [:]
    /// The limit for all names that are not listed.
    private var limitOfOthers: Int64 = 0

    /// Producers with this id or a larger one never wrote to an earlier topic of that name.
    func firstNewProducerID(for name: String) -> Int64 { max(limits[name] ?? 0, limitOfOthers) }

    mutating func add(_ name: String, nextProducerID: Int64) {
        if limits.count == Self.capacity { addUnknown(nextProducerID: nextProducerID) }
        limits[name] = nextProducerID
    }

    mutating func addUnknown(nextProducerID: Int64) {
        limits = [:]
        limitOfOthers = nextProducerID
    }
}
