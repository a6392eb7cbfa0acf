/// The versions in Redpanda's records that are ignored; see ``RecordSequence``.
///
/// Release 0.3.0 served them, so their ids may be in some topic's records.
struct IgnoredVersions {
    struct Entry {
        let version: StoredVersion
        let key: [UInt8]
        let offset: Int64
        /// Otherwise its verdict is ``RecordSequence/Verdict/unknown``.
        let isLost: Bool
    }

    private var bySubject: [String: [Entry]] = [:]
    private(set) var byteCount = 0

    var all: some Sequence<Entry> { bySubject.values.joined() }

    subscript(subject: String) -> [Entry] { bySubject[subject] ?? [] }

    mutating func insert(_ entry: Entry) {
        bySubject[entry.version.subjectVersion.subject, default: []].append(entry)
        byteCount += entry.version.byteCount
    }

    mutating func remove(from subject: String, where isGone: (Entry) -> Bool) {
        guard let entries = bySubject[subject] else { return }
        let kept = entries.filter { !isGone($0) }
        bySubject[subject] = kept.isEmpty ? nil : kept
        byteCount += kept.reduce(0) { $0 + $1.version.byteCount }
        byteCount -= entries.reduce(0) { $0 + $1.version.byteCount }
    }
}
