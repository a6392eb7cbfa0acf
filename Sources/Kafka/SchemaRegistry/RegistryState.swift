import JSONParsing
import Schemas

/// What the records of `_schemas` say.
///
/// Only ``apply(_:)`` changes it.
struct RegistryState {
    private(set) var subjects: [String: [Int32: StoredVersion]] = [:]
    /// The versions that have an id, in order; the first says what it names.
    private(set) var holders: [ContextID: [SubjectVersion]] = [:]
    private(set) var ids: [SchemaGUID: [ContextID]] = [:]
    private(set) var referrers: [SubjectVersion: Set<SubjectVersion>] = [:]
    private(set) var configs: [String?: ExactJSON] = [:]
    private(set) var modes: [String?: String] = [:]
    /// Of all that were ever seen.
    private(set) var highestID: Int32 = 0
    /// See ``IDSkip``.
    private(set) var skippedFor = LogLosses()
    private(set) var versionCount = 0
    /// Records that are malformed, or of another context.
    private(set) var skippedRecords = 0
    /// Records that gave an id a second text.
    private(set) var conflicts = 0
    /// Versions that have changed, until the index takes them.
    var touched: [SubjectVersion] = []
    private var recordedHighestID: Int32 = 0
    private var versionBytes = 0
    /// The spellings of a key that have a record, where not only ours does.
    private var spellings: [RegistryKey: Set<[UInt8]>] = [:]

    var byteCount: Int { versionBytes + 1_024 * (configs.count + modes.count + spellings.count) }

    subscript(place: SubjectVersion) -> StoredVersion? { subjects[place.subject]?[place.version] }

    /// Of all that the context has ever given out.
    func highestID(in context: String) -> Int32 { highestID }

    /// Oldest first.
    func versions(of subject: String, withDeleted: Bool = false) -> [StoredVersion] {
        (subjects[subject] ?? [:]).values.filter { withDeleted || !$0.isDeleted }
            .sorted { $0.place.version < $1.place.version }
    }

    /// `version` -1 is the latest.
    func find(_ place: SubjectVersion, withDeleted: Bool) throws(RegistryError) -> StoredVersion {
        if let found = self[place], withDeleted || !found.isDeleted { return found }
        guard let latest = versions(of: place.subject, withDeleted: withDeleted).last else {
            throw .noSubject(place.subject)
        }
        guard place.version == -1 else {
            throw RegistryError(.noVersion, "Version \(place.version) not found.")
        }
        return latest
    }

    // MARK: Replay

    mutating func apply(_ record: RegistryRecord) {
        guard let key = RegistryKey(record.key) else { return skippedRecords += 1 }
        guard key != .other else { return }
        guard let bytes = record.value else { return applyTombstone(key, spelled: record.key) }
        guard let value = ExactJSON.document(bytes) else { return skippedRecords += 1 }
        switch key {
        case .schema(let place):
            // Also of a record that is skipped: its id may be in some topic's records.
            highestID = max(highestID, value["id"]?.int32Value ?? 0)
            guard !place.subject.isInOtherContext,
                let version = StoredVersion(place, value, recordBytes: bytes.count)
            else { return skippedRecords += 1 }
            noteSpelling(record.key, of: key)
            insert(version)
        case .config(let subject):
            noteSpelling(record.key, of: key)
            configs[subject] = value
        case .mode(let subject):
            guard let mode = value["mode"]?.stringValue else { return skippedRecords += 1 }
            noteSpelling(record.key, of: key)
            modes[subject] = mode
        case .deleteSubject(let subject):
            guard let last = value["version"]?.int32Value else { return skippedRecords += 1 }
            for version in versions(of: subject) where version.place.version <= last {
                subjects[subject]?[version.place.version]?.isDeleted = true
                touched.append(version.place)
            }
        case .clearSubject(let subject):
            for name in subject.map({ [$0] }) ?? subjects.keys.sorted() {
                for version in versions(of: name, withDeleted: true) where version.isDeleted {
                    remove(version.place)
                }
            }
        case .highestID:
            recordedHighestID = value["id"]?.int32Value ?? 0
            highestID = max(highestID, recordedHighestID)
            skippedFor = LogLosses(
                incarnation: value["incarnation"]?.integerValue.flatMap { UInt32(exactly: $0) }
                    ?? 0,
                events: value["events"]?.arrayValue?.compactMap(\.stringValue) ?? []
            )
        case .other: break
        }
    }

    func exists(_ key: RegistryKey) -> Bool {
        switch key {
        case .schema(let place): self[place] != nil
        case .config(let subject): configs[subject] != nil
        case .mode(let subject): modes[subject] != nil
        default: false
        }
    }

    private mutating func noteSpelling(_ bytes: [UInt8], of key: RegistryKey) {
        if spellings[key] == nil, bytes != key.bytes {
            spellings[key] = exists(key) ? [key.bytes] : []
        }
        spellings[key]?.insert(bytes)
    }

    private mutating func applyTombstone(_ key: RegistryKey, spelled bytes: [UInt8]) {
        noteSpelling(bytes, of: key)
        spellings[key]?.remove(bytes)
        if spellings[key]?.isEmpty == true { spellings[key] = nil }
        switch key {
        case .schema(let place): remove(place)
        case .config(let subject): configs[subject] = nil
        case .mode(let subject): modes[subject] = nil
        default: break
        }
    }

    private mutating func insert(_ version: StoredVersion) {
        let place = version.place
        precondition(version.id <= highestID, "id \(version.id) is above the highest, \(highestID)")
        if let other = holders[version.contextID]?.first.flatMap({ self[$0] }),
            !other.content.text.utf8.elementsEqual(version.content.text.utf8)
        {
            conflicts += 1
        }
        remove(place)
        subjects[place.subject, default: [:]][place.version] = version
        let index = holders[version.contextID]?.lastIndex { $0 < place }.map { $0 + 1 } ?? 0
        holders[version.contextID, default: []].insert(place, at: index)
        ids[version.guid, default: []].append(version.contextID)
        for reference in version.content.references {
            referrers[reference.target, default: []].insert(place)
        }
        versionCount += 1
        versionBytes += version.byteCount
        touched.append(place)
    }

    private mutating func remove(_ place: SubjectVersion) {
        guard let old = subjects[place.subject]?.removeValue(forKey: place.version) else { return }
        if subjects[place.subject]?.isEmpty == true { subjects[place.subject] = nil }
        guard let holder = holders[old.contextID]?.firstIndex(of: place),
            let index = ids[old.guid]?.lastIndex(of: old.contextID)
        else { preconditionFailure("\(place) is not indexed by id \(old.id) and GUID \(old.guid)") }
        holders[old.contextID]?.remove(at: holder)
        if holders[old.contextID]?.isEmpty == true { holders[old.contextID] = nil }
        ids[old.guid]?.remove(at: index)
        if ids[old.guid]?.isEmpty == true { ids[old.guid] = nil }
        for reference in old.content.references {
            referrers[reference.target]?.remove(place)
            if referrers[reference.target]?.isEmpty == true { referrers[reference.target] = nil }
        }
        versionCount -= 1
        versionBytes -= old.byteCount
        precondition(
            subjects.isEmpty
                ? versionCount == 0 && versionBytes == 0 : versionCount >= subjects.count,
            "\(versionCount) versions of \(versionBytes) bytes in \(subjects.count) subjects"
        )
        touched.append(place)
    }

    // MARK: Records that compaction cannot undo

    /// One per spelling: a record that compaction leaves would come back once the tombstone is gone.
    func tombstones(of key: RegistryKey) -> [RegistryRecord] {
        (spellings[key] ?? [key.bytes]).sorted { $0.lexicographicallyPrecedes($1) }
            .map { RegistryRecord(key: $0, value: nil) }
    }

    var highestIDRecord: RegistryRecord {
        Self.record(highestID: highestID, skippedFor: skippedFor)
    }

    static func record(highestID: Int32, skippedFor losses: LogLosses) -> RegistryRecord {
        var members: Members = [("id", .integer(highestID))]
        if losses.incarnation != 0 { members.append(("incarnation", .integer(losses.incarnation))) }
        if !losses.events.isEmpty {
            members.append(("events", .array(losses.events.map { .string($0) })))
        }
        return RegistryRecord(.highestID, members)
    }

    /// What another registry's deletions have left to do.
    var repairs: [RegistryRecord] {
        let left = spellings.keys.filter { !exists($0) }.flatMap(tombstones)
            .sorted { $0.key.lexicographicallyPrecedes($1.key) }
        let isAtRisk =
            highestID > recordedHighestID && holders[ContextID(context: ".", id: highestID)] == nil
        return (isAtRisk ? [highestIDRecord] : []) + left.prefix(1_000)
    }
}
