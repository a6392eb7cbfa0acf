import KafkaProtocol
import Platform

/// The updates of one turn, until they are proposed.
struct PendingUpdates {
    private var updates: [ShareUpdate] = []

    var isEmpty: Bool { updates.isEmpty }

    mutating func add(_ offsets: Range<Offset>, _ outcome: ShareUpdate.Outcome) {
        guard let last = updates.last, last.offsets.upperBound == offsets.lowerBound,
            last.outcome == outcome
        else { return updates.append(ShareUpdate(offsets, outcome)) }
        updates[updates.count - 1].offsets = last.offsets.lowerBound..<offsets.upperBound
    }

    /// Ascending and without overlap.
    ///
    /// Offsets without a record in the window can be given up twice: by a read, and by retention.
    mutating func take() -> [ShareUpdate] {
        defer { updates = [] }
        updates.sort { $0.offsets.lowerBound < $1.offsets.lowerBound }
        var taken: [ShareUpdate] = []
        taken.reserveCapacity(updates.count)
        for var update in updates {
            if let last = taken.last, last.offsets.upperBound > update.offsets.lowerBound {
                precondition(
                    last.outcome.isSettled && update.outcome.isSettled,
                    "\(last) overlaps \(update)"
                )
                update.offsets = update.offsets.clamped(to: last.offsets.upperBound..<Offset.max)
            }
            if !update.offsets.isEmpty { taken.append(update) }
        }
        return taken
    }
}
