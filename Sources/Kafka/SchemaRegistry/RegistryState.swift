import JSONParsing
import Schemas

/// The state that the records of `_schemas` build.
///
/// Only ``apply(_:)`` changes it.
struct RegistryState {
    private(set) var subjects: [String: [Int32: StoredVersion]] = [:]
    /// The versions that have each id, in order; the first defines the id's schema.
    private(set) var holders: [ContextID: [SubjectVersion]] = [:]
    private(set) var ids: [SchemaGUID: [ContextID]] = [:]
    private(set) var referrers: [SubjectVersion: Set<SubjectVersion>] = [:]
    private(set) var configs: [String?: ExactJSON] = [:]
    private(set) var modes: [String?: String] = [:]
    /// The contexts that have a CONTEXT record.
    private(set) var declaredContexts: Set<String> = []
    /// By context.
    private(set) var subjectCounts: [String: Int] = [:]
    /// Maps each subject whose config has an alias to the subject that its requests go to.
    private(set) var aliases: [String: String] = [:]
    private(set) var highestIDs = HighestIDs()
    private(set) var versionCount = 0
    private(set) var warnings = RegistryWarnings()
    /// Ids that the log gives more than one schema.
    private(set) var conflicts: Set<ContextID> = []
    /// The content that a version had under the same id until a record gave it another schema.
    private(set) var displaced: [SubjectVersion: StoredVersion] = [:]
    private(set) var ignored = IgnoredVersions()
    /// Counts the records that were applied.
    private(set) var revision = 0
    /// Versions that have changed, until the index takes them.
    var touched: [SubjectVersion] = []
    private var sequence = RecordSequence()
    private var versionBytes = 0
    /// The spellings of a key that have a record, if any differs from this registry's spelling.
    private var spellings: [RegistryKey: Set<[UInt8]>] = [:]
    /// Keys whose records all lost a race; no client has deleted them, so a repair must not.
    private var lostKeys: Set<RegistryKey> = []

    var byteCount: Int {
        let entries = configs.count + modes.count + spellings.count + declaredContexts.count
        return displaced.values.reduce(versionBytes + 1_024 * entries) { $0 + $1.byteCount }
            + 256 * highestIDs.contextCount + ignored.byteCount
    }

    /// In order, which begins with the default context.
    var contexts: [String] {
        declaredContexts.union(subjectCounts.keys).union([QualifiedSubject.defaultContext]).sorted()
    }

    subscript(subjectVersion: SubjectVersion) -> StoredVersion? {
        subjects[subjectVersion.subject]?[subjectVersion.version]
    }

    /// Oldest first.
    func versions(of subject: String, withDeleted: Bool = false) -> [StoredVersion] {
        (subjects[subject] ?? [:]).values.filter { withDeleted || !$0.isDeleted }
            .sorted { $0.subjectVersion.version < $1.subjectVersion.version }
    }

    /// `version` -1 is the latest.
    func find(
        _ subjectVersion: SubjectVersion,
        withDeleted: Bool
    ) throws(RegistryError) -> StoredVersion {
        if let found = self[subjectVersion], withDeleted || !found.isDeleted { return found }
        guard let latest = versions(of: subjectVersion.subject, withDeleted: withDeleted).last
        else {
            throw .noSubject(subjectVersion.subject)
        }
        guard subjectVersion.version == -1 else {
            throw RegistryError(.noVersion, "Version \(subjectVersion.version) not found.")
        }
        return latest
    }

    // MARK: Replay

    mutating func apply(_ record: RegistryRecord, at offset: Int64, timestamp: Int64? = nil) {
        guard let json = ExactJSON.document(record.key), let key = RegistryKey(json) else {
            guard record.value != nil else { return warnings.forget(record.key) }
            return warnings.skip(record.key, .other, id: nil, .malformed(offset: offset))
        }
        guard key != .other else { return }
        revision += 1
        guard let bytes = record.value else { return applyTombstone(key, spelled: record.key) }
        let value = ExactJSON.document(bytes)
        let id = value?["id"]?.int32Value
        // Also for a record that is skipped: its id may be in some topic's records.
        if case .schema(let subjectVersion) = key {
            highestIDs.note(id ?? 0, in: subjectVersion.context)
        }
        let expected = json["seq"]?.integerValue
        let verdict = sequence.verdict(on: expected, at: offset)
        guard verdict == .counts else {
            return ignore(record, key, value, at: offset, isLost: verdict == .lost)
        }
        if case .association = key { return warnings.skip(record.key, key, id: nil, .association) }
        guard let value, value.members != nil,
            apply(key, value, of: record, sequence: expected, timestamp: timestamp)
        else { return warnings.skip(record.key, key, id: id, .malformed(offset: offset)) }
        warnings.forget(key)
        lostKeys.remove(key)
    }

    private mutating func ignore(
        _ record: RegistryRecord,
        _ key: RegistryKey,
        _ value: ExactJSON?,
        at offset: Int64,
        isLost: Bool
    ) {
        if isLost, key.hasState {
            // It is deleted with its key, since it looks valid once compaction removes the winner.
            noteSpelling(record.key, of: key)
            if !exists(key) { lostKeys.insert(key) }
        }
        guard case .schema(let subjectVersion) = key, let value,
            let version = StoredVersion(
                subjectVersion,
                value,
                recordBytes: record.value?.count ?? 0
            )
        else {
            if isLost { return }
            let id = value?["id"]?.int32Value
            return warnings.skip(record.key, key, id: id, .misplaced(offset: offset))
        }
        if !isLost { warnings.countSkipped() }
        // Most races are between two registrations of one schema.
        if let winner = self[subjectVersion], winner.id == version.id, areSame(winner, version),
            isLost
        {
            return
        }
        ignored.insert(.init(version: version, key: record.key, offset: offset, isLost: isLost))
    }

    /// An import restores an ignored version, and Redpanda's next attempt replaces it.
    private mutating func forgetIgnored(replacedBy version: StoredVersion) {
        let offsets = ignored[version.subjectVersion.subject].filter {
            let old = $0.version
            guard version.sequence != nil else {
                return old.id == version.id && areSame(old, version)
            }
            return old.subjectVersion == version.subjectVersion
                || old.content.text == version.content.text
        }.map(\.offset)
        guard !offsets.isEmpty else { return }
        ignored.remove(from: version.subjectVersion.subject) { offsets.contains($0.offset) }
    }

    /// False if the value is malformed.
    private mutating func apply(
        _ key: RegistryKey,
        _ value: ExactJSON,
        of record: RegistryRecord,
        sequence: Int64?,
        timestamp: Int64?
    ) -> Bool {
        switch key {
        case .schema(let subjectVersion):
            guard
                var version = StoredVersion(
                    subjectVersion,
                    value,
                    recordBytes: record.value?.count ?? 0
                )
            else { return false }
            (version.sequence, version.timestamp) = (sequence, timestamp)
            noteSpelling(record.key, of: key)
            insert(version)
            forgetIgnored(replacedBy: version)
        case .config(let subject):
            noteSpelling(record.key, of: key)
            setConfig(value, of: subject)
        case .mode(let subject):
            guard let mode = value["mode"]?.stringValue else { return false }
            noteSpelling(record.key, of: key)
            modes[subject] = mode
        case .context(let name):
            noteSpelling(record.key, of: key)
            declaredContexts.insert(name)
        case .deleteSubject(let subject):
            // Redpanda deletes all versions, and names none.
            guard let last = sequence == nil ? value["version"]?.int32Value : .max else {
                return false
            }
            for version in versions(of: subject) where version.subjectVersion.version <= last {
                subjects[subject]?[version.subjectVersion.version]?.isDeleted = true
                touched.append(version.subjectVersion)
            }
        case .clearSubject(let subject):
            for name in subjects(within: subject) {
                for version in versions(of: name, withDeleted: true) where version.isDeleted {
                    remove(version.subjectVersion)
                }
            }
        case .highestID(let context): highestIDs.apply(value, of: context)
        case .association, .other: break
        }
        return true
    }

    /// The subject itself, those of a context, or all.
    private func subjects(within scope: String?) -> [String] {
        guard let scope = scope.map({ QualifiedSubject($0) }),
            scope.context != QualifiedSubject.globalContext
        else { return subjects.keys.sorted() }
        guard scope.name.isEmpty else { return [scope.text] }
        return subjects.keys.filter { QualifiedSubject($0).context == scope.context }.sorted()
    }

    private mutating func setConfig(_ config: ExactJSON?, of subject: String?) {
        configs[subject] = config
        warnings.check(config: config, of: subject)
        guard let subject, case let own = QualifiedSubject(subject), !own.name.isEmpty else {
            return
        }
        let target = config?["alias"]?.stringValue.map { QualifiedSubject($0, in: own.context) }
        aliases[subject] = target.flatMap { $0.name.isEmpty ? nil : $0.text }
    }

    func exists(_ key: RegistryKey) -> Bool {
        switch key {
        case .schema(let subjectVersion): self[subjectVersion] != nil
        case .config(let subject): configs[subject] != nil
        case .mode(let subject): modes[subject] != nil
        case .context(let name): declaredContexts.contains(name)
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
        warnings.forget(bytes)
        guard key.hasState else { return }
        noteSpelling(bytes, of: key)
        spellings[key]?.remove(bytes)
        if spellings[key]?.isEmpty == true { spellings[key] = nil }
        lostKeys.remove(key)
        switch key {
        case .schema(let subjectVersion):
            remove(subjectVersion)
            ignored.remove(from: subjectVersion.subject) {
                $0.key == bytes || $0.isLost && $0.version.subjectVersion == subjectVersion
            }
        case .config(let subject): setConfig(nil, of: subject)
        case .context(let name): declaredContexts.remove(name)
        case .mode(let subject): modes[subject] = nil
        default: break
        }
    }

    private mutating func insert(_ version: StoredVersion) {
        let subjectVersion = version.subjectVersion
        precondition(
            version.id <= highestIDs[subjectVersion.context],
            "id \(version.id) is above the highest, \(highestIDs[subjectVersion.context])"
        )
        // Confluent keeps the first schema of an id, Karapace the last, and their records look alike.
        let first = (displaced[subjectVersion] ?? self[subjectVersion]).flatMap {
            $0.id == version.id ? $0 : nil
        }
        remove(subjectVersion)
        if let first, version.sequence == nil, !areSame(first, version) {
            displaced[subjectVersion] = first
        }
        let other = holders[version.contextID]?.first.flatMap { self[$0] }
        if displaced[subjectVersion] != nil || other.map({ !areSame($0, version) }) == true {
            conflicts.insert(version.contextID)
        }
        warnings.check(version)
        if subjects[subjectVersion.subject] == nil {
            subjectCounts[subjectVersion.context, default: 0] += 1
        }
        subjects[subjectVersion.subject, default: [:]][subjectVersion.version] = version
        let index =
            holders[version.contextID]?.lastIndex { $0 < subjectVersion }.map { $0 + 1 } ?? 0
        holders[version.contextID, default: []].insert(subjectVersion, at: index)
        for guid in version.guids { ids[guid, default: []].append(version.contextID) }
        for reference in version.content.references {
            referrers[reference.target, default: []].insert(subjectVersion)
        }
        versionCount += 1
        versionBytes += version.byteCount
        touched.append(subjectVersion)
    }

    private mutating func remove(_ subjectVersion: SubjectVersion) {
        guard
            let old = subjects[subjectVersion.subject]?.removeValue(forKey: subjectVersion.version)
        else { return }
        if subjects[subjectVersion.subject]?.isEmpty == true {
            subjects[subjectVersion.subject] = nil
            subjectCounts[subjectVersion.context]? -= 1
            if subjectCounts[subjectVersion.context] == 0 {
                subjectCounts[subjectVersion.context] = nil
            }
        }
        displaced[subjectVersion] = nil
        warnings.forgetVersion(subjectVersion)
        guard let holder = holders[old.contextID]?.firstIndex(of: subjectVersion) else {
            preconditionFailure("\(subjectVersion) is not indexed by id \(old.id)")
        }
        holders[old.contextID]?.remove(at: holder)
        if holders[old.contextID]?.isEmpty == true { holders[old.contextID] = nil }
        if conflicts.contains(old.contextID), agree(holders[old.contextID] ?? []) {
            conflicts.remove(old.contextID)
        }
        for guid in old.guids {
            guard let index = ids[guid]?.lastIndex(of: old.contextID) else {
                preconditionFailure("\(subjectVersion) is not indexed by GUID \(guid)")
            }
            ids[guid]?.remove(at: index)
            if ids[guid]?.isEmpty == true { ids[guid] = nil }
        }
        for reference in old.content.references {
            referrers[reference.target]?.remove(subjectVersion)
            if referrers[reference.target]?.isEmpty == true { referrers[reference.target] = nil }
        }
        versionCount -= 1
        versionBytes -= old.byteCount
        precondition(
            subjects.isEmpty
                ? versionCount == 0 && versionBytes == 0 : versionCount >= subjects.count,
            "\(versionCount) versions of \(versionBytes) bytes in \(subjects.count) subjects"
        )
        touched.append(subjectVersion)
    }

    // MARK: Records that compaction cannot undo

    /// One per spelling: a record that compaction leaves would come back once the tombstone is gone.
    func tombstones(of key: RegistryKey) -> [RegistryRecord] {
        (spellings[key] ?? [key.bytes]).sorted { $0.lexicographicallyPrecedes($1) }
            .map { RegistryRecord(key: $0, value: nil) }
    }

    /// The next batch of the records that complete another registry's deletions.
    var repairs: [RegistryRecord] {
        let left = spellings.keys.filter { !exists($0) && !lostKeys.contains($0) }.flatMap(
            tombstones
        )
        .sorted { $0.key.lexicographicallyPrecedes($1.key) }
        let atRisk = highestIDs.unrecorded.filter { holders[$0] == nil }.sorted()
        // The ids come first: the tombstones may remove the last record that has one.
        let records = (atRisk.map { highestIDs.record(of: $0.context) } + left).prefix(1_000)
        // Another registry's keys may have any length, and a batch has a limit.
        var bytes = 0
        let fitting = records.prefix {
            bytes += $0.key.count
            return bytes <= 512 << 10
        }
        return Array(records.prefix(max(1, fitting.count)))
    }
}

extension RegistryKey {
    /// Whether it names something that exists until a tombstone removes it.
    fileprivate var hasState: Bool {
        switch self {
        case .schema, .config, .mode, .context: true
        case .deleteSubject, .clearSubject, .highestID, .association, .other: false
        }
    }
}
