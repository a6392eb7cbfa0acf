import KafkaProtocol
import Platform

/// The leader epochs that deleted topics may have reached, by name.
///
/// Clients ignore a leader whose epoch is below one they have seen under the topic's name, so the next
/// topic of that name begins above its floor. A floor may be too high, which does no harm.
struct EpochFloors: Sendable {
    static let capacity = 1_024
    /// A margin for elections that clients had seen, but the metadata had not, when the topic was
    /// deleted.
    private static let margin: Int32 = 16
    /// Leaves half of the epoch range for elections.
    private static let limit: Int32 = 1 << 30

    private var named: [String: LeaderEpoch] = [:]
    private var ofOthers: LeaderEpoch = 0
    private(set) var highest: LeaderEpoch = 0

    subscript(name: String) -> LeaderEpoch { max(named[name] ?? 0, ofOthers) }

    /// The floor that a topic leaves behind.
    static func floor(after topic: MetadataImage.Topic) -> LeaderEpoch {
        let reached = topic.partitions.reduce(topic.epochFloor) { max($0, $1.leadership.epoch) }
        return LeaderEpoch(min(reached.rawValue, limit - margin) + margin)
    }

    /// `nil` stands for every name.
    mutating func raise(_ name: String?, to epoch: LeaderEpoch) {
        defer { highest = max(highest, epoch) }
        guard let name else { return ofOthers = max(ofOthers, epoch) }
        if named.count == Self.capacity, named[name] == nil { (ofOthers, named) = (highest, [:]) }
        named[name] = max(named[name] ?? 0, epoch)
    }

    var records: [MetadataRecord] {
        let others: [MetadataRecord] = ofOthers > 0 ? [.epochFloor(topic: nil, ofOthers)] : []
        return others
            + named.sorted { $0.key < $1.key }.map { .epochFloor(topic: $0.key, $0.value) }
    }
}
