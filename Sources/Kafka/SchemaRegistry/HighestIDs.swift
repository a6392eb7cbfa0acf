import JSONParsing

#if CHRONIK_PLANT
import Platform
#endif

/// The highest id that each context has assigned, even if its schema is deleted.
struct HighestIDs {
    /// Every context continues above this id, even one that does not exist yet; see ``IDSkip``.
    private var floor: Int32 = 0
    private(set) var skippedFor = LogLosses()
    private var seen: [String: Int32] = [:]
    private var recorded: [String: Int32] = [:]

    subscript(context: String) -> Int32 {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .contextIDsNotSkipped,
            context != QualifiedSubject.defaultContext
        {
            return seen[context] ?? 0
        }
        #endif
        return max(floor, seen[context] ?? 0)
    }

    var ofAll: Int32 { seen.values.reduce(floor, max) }

    var contextCount: Int { seen.count }

    /// The highest ids that only a schema's record holds.
    var unrecorded: [ContextID] {
        seen.filter { $0.value > max(floor, recorded[$0.key] ?? 0) }
            .map { ContextID(context: $0.key, id: $0.value) }
    }

    mutating func note(_ id: Int32, in context: String) {
        seen[context] = max(id, seen[context] ?? 0)
    }

    mutating func apply(_ value: ExactJSON, of context: String) {
        let id = value["id"]?.int32Value ?? 0
        recorded[context] = id
        note(id, in: context)
        guard context == QualifiedSubject.defaultContext else { return }
        skippedFor = LogLosses(
            incarnation: value["incarnation"]?.integerValue.flatMap { UInt32(exactly: $0) } ?? 0,
            events: value["events"]?.arrayValue?.compactMap(\.stringValue) ?? []
        )
        // Release 0.3.0 writes no floor, and its id is the highest of all contexts.
        floor = max(floor, value["floor"]?.int32Value ?? (skippedFor == LogLosses() ? 0 : id))
    }

    func record(of context: String) -> RegistryRecord {
        guard context == QualifiedSubject.defaultContext else {
            return RegistryRecord(.highestID(context: context), [("id", .integer(self[context]))])
        }
        return Self.record(id: self[context], floor: floor, skippedFor: skippedFor)
    }

    /// The record of the default context, which release 0.3.0 reads too.
    static func record(id: Int32, floor: Int32, skippedFor losses: LogLosses) -> RegistryRecord {
        var members: Members = [("id", .integer(id))]
        if floor != 0 { members.append(("floor", .integer(floor))) }
        if losses.incarnation != 0 { members.append(("incarnation", .integer(losses.incarnation))) }
        if !losses.events.isEmpty {
            members.append(("events", .array(losses.events.map { .string($0) })))
        }
        return RegistryRecord(.highestID(context: QualifiedSubject.defaultContext), members)
    }
}
