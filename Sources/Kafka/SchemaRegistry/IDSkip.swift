/// The events that may have lost the end of a registry's log.
package struct LogLosses: Sendable, Equatable {
    /// The incarnation of a restored cluster in its bucket; 0 for any other cluster.
    package var incarnation: UInt32
    /// Failovers and recoveries, each under a name that no other event has in any cluster.
    package var events: [String]

    package init(incarnation: UInt32 = 0, events: [String] = []) {
        (self.incarnation, self.events) = (incarnation, events)
    }
}

/// The ids to skip after a loss, because clients still cache them and records refer to them.
///
/// The log records the losses for which it has skipped ids. So each loss causes one skip, across
/// nodes and restarts, and a cluster that mirrors the log has the gap too.
struct IDSkip {
    /// More ids than the lost end of a log is assumed to have assigned.
    private static let gap: Int64 = 100_000
    private static let spread: UInt64 = 900_000
    /// More events than the clusters that take turns with one log can report at a time.
    private static let keptEvents = 16

    let count: Int64
    private let skipped: LogLosses

    init(after losses: LogLosses, in state: RegistryState) {
        let known = state.highestIDs.skippedFor
        let events = losses.events.filter { !known.events.contains($0) }
        var count = events.reduce(0) { $0 + Self.count(for: $1) }
        // A gap for each incarnation: those in between may have been restored from the same point.
        if losses.incarnation != 0, losses.incarnation != known.incarnation {
            count += max(1, Int64(losses.incarnation) - Int64(known.incarnation)) * Self.gap
        }
        self.count = count
        skipped = LogLosses(
            incarnation: losses.incarnation,
            events: (known.events + events).suffix(Self.keptEvents)
        )
    }

    /// Differs from event to event: the lost end may itself have held a skip from the same id.
    private static func count(for event: String) -> Int64 {
        let hash = event.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
        return gap + Int64((hash as UInt64) % spread)
    }

    /// An id that the context has never had, and the records that must be appended with its schema.
    func newID(
        in context: String,
        of state: RegistryState
    ) throws(RegistryError) -> (id: Int32, records: [RegistryRecord]) {
        let last = count > 0 ? floor(in: state) : state.highestIDs[context]
        guard last < .max else {
            throw RegistryError(.notPermitted, "The highest id is in use; import with a free one.")
        }
        let holders = state.holders[ContextID(context: context, id: last + 1)]
        precondition(holders == nil, "the new id \(last + 1) belongs to \(holders ?? [])")
        return (last + 1, record(in: state).map { [$0] } ?? [])
    }

    /// One floor for all contexts, since the lost end may have held contexts that are unknown here.
    private func floor(in state: RegistryState) -> Int32 {
        Int32(clamping: Int64(state.highestIDs.ofAll) + count)
    }

    /// `nil` if there is nothing to skip.
    func record(in state: RegistryState) -> RegistryRecord? {
        guard count > 0 else { return nil }
        let floor = floor(in: state)
        return HighestIDs.record(id: floor, floor: floor, skippedFor: skipped)
    }
}
