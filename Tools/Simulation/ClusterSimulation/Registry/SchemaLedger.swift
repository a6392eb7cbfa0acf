import KafkaHistory
import SchemaRegistry

/// The registry's responses so far, against which each new response is checked.
///
/// A version only moves from live to soft-deleted to absent. A response must show at least the
/// state that was known before its request began, and at most the state that was requested. Times
/// are positions in the run's history.
struct SchemaLedger {
    struct Version: Hashable, Comparable, CustomStringConvertible {
        let subject: String
        let number: Int64

        var context: String { QualifiedSubject(subject).context }
        var description: String { "version \(number) of \(subject)" }

        static func < (left: Self, right: Self) -> Bool {
            (left.subject, left.number) < (right.subject, right.number)
        }
    }

    enum State: String, Comparable, CaseIterable {
        case live, softDeleted = "soft-deleted", absent

        static func < (left: Self, right: Self) -> Bool {
            left != right && (left == .live || right == .absent)
        }
    }

    /// A version as a response shows it.
    struct Entry: Equatable {
        let version: Version
        let id: Int64
        let schema: String
        var state = State.live
    }

    /// The type of the one field that some schemas share, with which their names end.
    ///
    /// Neither reads the other.
    enum SharedField: String, CaseIterable {
        case int, string

        init?(of schema: String) {
            self.init(rawValue: String(schema.split(separator: "_").last ?? ""))
        }
    }

    private struct Known {
        let id: Int64
        var requested: State
        /// When a response first showed each state.
        var seen: [State: Int] = [:]

        func state(before time: Int) -> State? { seen.filter { $0.value < time }.keys.max() }
    }

    /// By context and id.
    private var schemas: [String: [Int64: String]] = [:]
    private var versions: [Version: Known] = [:]
    private var violations: [HistoryViolation] = []

    /// The violations that were found since the last call.
    mutating func takeViolations() -> [HistoryViolation] { exchange(&violations, with: []) }

    private mutating func violate(_ rule: HistoryViolation.Rule, _ what: String) {
        violations.append(HistoryViolation(rule, what))
    }

    /// A deletion is about to be sent, and may take effect at any later time.
    mutating func request(_ state: State, of version: Version) {
        guard let known = versions[version] else { return }
        versions[version]?.requested = max(known.requested, state)
    }

    mutating func see(
        id: Int64,
        in context: String = QualifiedSubject.defaultContext,
        naming schema: String
    ) {
        guard let first = schemas[context]?[id] else {
            return schemas[context, default: [:]][id] = schema
        }
        guard first != schema else { return }
        violate(.twoSchemas, "id \(id) of the context \(context) names \(first) and \(schema)")
    }

    /// Versions with the shared field are never deleted, so each was compared with the one before it.
    private mutating func checkCompatibility(of entry: Entry) {
        guard let own = SharedField(of: entry.schema) else { return }
        for number in [entry.version.number - 1, entry.version.number + 1] {
            let other = Version(subject: entry.version.subject, number: number)
            guard let id = versions[other]?.id, let schema = schemas[other.context]?[id],
                SharedField(of: schema) ?? own != own
            else { continue }
            violate(.wrongResponse, "\(entry.version) is incompatible with version \(number)")
        }
    }

    mutating func see(_ entry: Entry, during request: ClosedRange<Int>) {
        see(id: entry.id, in: entry.version.context, naming: entry.schema)
        if versions[entry.version] == nil { checkCompatibility(of: entry) }
        let known = versions[entry.version] ?? Known(id: entry.id, requested: entry.state)
        guard known.id == entry.id else {
            return violate(.twoSchemas, "\(entry.version) has the ids \(known.id) and \(entry.id)")
        }
        versions[entry.version] = known
        see(entry.version, as: entry.state, during: request)
    }

    mutating func see(_ version: Version, as state: State, during request: ClosedRange<Int>) {
        guard let known = versions[version] else { return }
        let earlier = known.state(before: request.lowerBound)
        // It may have been registered after the response was decided.
        if state == .absent && earlier == nil { return }
        if state > known.requested {
            violate(.schemaChangeLost, "\(version) is \(state.rawValue), and nobody asked for that")
        } else if let earlier, state < earlier {
            violate(
                .schemaChangeLost,
                "\(version) was \(earlier.rawValue), and is \(state.rawValue)"
            )
        } else if known.seen[state] == nil {
            versions[version]?.seen[state] = request.upperBound
        }
    }

    /// A list of all versions, the soft-deleted ones included.
    mutating func see(all entries: [Entry], during request: ClosedRange<Int>) {
        for entry in entries { see(entry, during: request) }
        for version in Set(versions.keys).subtracting(entries.map(\.version)).sorted() {
            see(version, as: .absent, during: request)
        }
    }

    /// What must hold after the restore of a recovery point that was requested at `time`.
    ///
    /// Later changes may be lost, and their version numbers given out again; their ids may not.
    func restored(requestedAt time: Int) -> SchemaLedger {
        var next = SchemaLedger()
        next.schemas = schemas
        next.versions = versions.compactMapValues { known in
            known.state(before: time).map {
                Known(id: known.id, requested: known.requested, seen: [$0: -1])
            }
        }
        return next
    }
}
