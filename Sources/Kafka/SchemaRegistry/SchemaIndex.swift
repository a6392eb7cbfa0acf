import Schemas
import Synchronization

/// Finds stored schemas by their parsed form.
///
/// It parses nothing itself: a version is pending until a job has summarized it.
final class SchemaIndex {
    private struct Entry {
        var fingerprints: [[UInt8]] = []
        var admissions: [SchemaAdmission] = []
    }

    let cache: ParsedSchemas
    /// The findings of the request that is being decided.
    var findings = SchemaFindings()
    /// The jobs that this request has asked for.
    var needed: [SchemaJob] = []
    /// The changes since they were last taken; several versions may have the same admission.
    var admissionChanges: [(admission: SchemaAdmission, count: Int)] = []
    /// Why a version does not parse, or why clients may misread it.
    private(set) var faults: [SubjectVersion: String] = [:]
    /// The sources of the versions whose references exist.
    private var sources: [SubjectVersion: SchemaSource] = [:]
    /// The old sources during an update; one that turns out equal is kept, with its summary.
    private var replaced: [SubjectVersion: SchemaSource] = [:]
    private var entries: [SubjectVersion: Entry] = [:]
    private var byFingerprint: [[UInt8]: Set<SubjectVersion>] = [:]
    private var pending: [String: Set<Int32>] = [:]
    /// The versions in `pending`, the newest last, mixed with some that are indexed already.
    private var queues: [SchemaJob.Kind: [SubjectVersion]] = [:]

    init(cacheBytes: Int) { cache = ParsedSchemas(textBytes: cacheBytes) }

    var hasPending: Bool { !pending.isEmpty }

    /// The returned error ends the decision; a decision that ignores it is dropped anyway.
    func need(_ job: SchemaJob) -> RegistryError {
        needed.append(job)
        return RegistryError(.store, "The request needs a job of the kind \(job.kind.rawValue).")
    }

    /// The versions with one of these fingerprints, in order; of all subjects if none is given.
    func versions(
        like fingerprints: [[UInt8]],
        of subject: String? = nil,
        in state: RegistryState
    ) throws(RegistryError) -> [StoredVersion] {
        if let job = nextJob(for: subject, in: state) { throw need(job) }
        let alike = Set(fingerprints.flatMap { byFingerprint[$0] ?? [] })
        return alike.filter { $0.subject == subject ?? $0.subject }.sorted().compactMap {
            state[$0]
        }
    }

    // MARK: Sources

    func source(
        of version: StoredVersion,
        in state: RegistryState,
        depth: Int = 0
    ) throws(RegistryError) -> SchemaSource {
        if let known = sources[version.subjectVersion] { return known }
        var source = try source(of: version.content, in: state, depth: depth)
        if let old = replaced[version.subjectVersion], old == source { source = old }
        sources[version.subjectVersion] = source
        return source
    }

    func source(
        of content: SchemaContent,
        in state: RegistryState,
        depth: Int = 0
    ) throws(RegistryError) -> SchemaSource {
        var references: [SchemaSource] = []
        for reference in content.references {
            guard let target = state[reference.target] else { throw .unresolved(reference) }
            guard depth + (sources[target.subjectVersion]?.height ?? 0) < SchemaSource.longestChain
            else {
                throw RegistryError(
                    .invalidSchema,
                    "Invalid schema: a chain of more than \(SchemaSource.longestChain) references."
                )
            }
            references.append(try source(of: target, in: state, depth: depth + 1))
        }
        return SchemaSource(content, references: references)
    }

    // MARK: Following the state

    func update(_ touched: [SubjectVersion], in state: RegistryState) {
        guard !touched.isEmpty else { return }
        // A source holds the sources of its references, and a missing reference may have been
        // added.
        var (stale, left) = (Set<SubjectVersion>(), touched)
        while let subjectVersion = left.popLast() {
            if stale.insert(subjectVersion).inserted {
                left += state.referrers[subjectVersion] ?? []
            }
        }
        let subjectVersions = stale.sorted()
        for subjectVersion in subjectVersions { remove(subjectVersion) }
        for version in subjectVersions.compactMap({ state[$0] }) { add(version, in: state) }
        replaced = [:]
    }

    private func remove(_ subjectVersion: SubjectVersion) {
        replaced[subjectVersion] = sources.removeValue(forKey: subjectVersion)
        faults[subjectVersion] = nil
        endPending(subjectVersion)
        guard let old = entries.removeValue(forKey: subjectVersion) else { return }
        admissionChanges += old.admissions.map { ($0, -1) }
        for fingerprint in old.fingerprints {
            byFingerprint[fingerprint]?.remove(subjectVersion)
            if byFingerprint[fingerprint]?.isEmpty == true { byFingerprint[fingerprint] = nil }
        }
    }

    private func endPending(_ subjectVersion: SubjectVersion) {
        pending[subjectVersion.subject]?.remove(subjectVersion.version)
        if pending[subjectVersion.subject]?.isEmpty == true {
            pending[subjectVersion.subject] = nil
        }
    }

    private func add(_ version: StoredVersion, in state: RegistryState) {
        let subjectVersion = version.subjectVersion
        precondition(entries[subjectVersion] == nil, "\(subjectVersion) is indexed twice")
        admit(version, recordName: nil)
        do {
            _ = try source(of: version, in: state)
        } catch {
            return faults[subjectVersion] = error.message
        }
        pending[subjectVersion.subject, default: []].insert(subjectVersion.version)
        guard let source = unsummarized(subjectVersion, in: state) else { return }
        queues[source.isSmall ? .smallParse : .largeParse, default: []].append(subjectVersion)
    }

    private func admit(_ version: StoredVersion, recordName: String?) {
        let admissions = version.admissions(recordName: recordName)
        let old = exchange(
            &entries[version.subjectVersion, default: Entry()].admissions,
            with: admissions
        )
        guard old != admissions else { return }
        admissionChanges += old.map { ($0, -1) } + admissions.map { ($0, 1) }
    }

    /// The source of a version that still needs a job; one that has had it is indexed now.
    private func unsummarized(
        _ subjectVersion: SubjectVersion,
        in state: RegistryState
    ) -> SchemaSource? {
        guard pending[subjectVersion.subject]?.contains(subjectVersion.version) == true,
            let source = sources[subjectVersion], let version = state[subjectVersion]
        else { return nil }
        switch source.summary.withLock({ $0 }) {
        case nil: return source
        case .failure(let error): faults[subjectVersion] = error.message
        case .success(let summary):
            entries[subjectVersion]?.fingerprints = summary.fingerprints
            for key in summary.fingerprints {
                byFingerprint[key, default: []].insert(subjectVersion)
            }
            admit(version, recordName: summary.recordName)
            faults[subjectVersion] = summary.warning
        }
        endPending(subjectVersion)
        return nil
    }

    /// The next job for the pending versions of `subject`, or of all; `nil` once none is left.
    func nextJob(for subject: String?, in state: RegistryState) -> SchemaJob? {
        if let subject {
            return job(
                for: (pending[subject] ?? []).sorted(by: >).map {
                    SubjectVersion(subject: subject, version: $0)
                },
                in: state
            )
        }
        for kind in [SchemaJob.Kind.smallParse, .largeParse] {
            while let last = queues[kind]?.last, unsummarized(last, in: state) == nil {
                queues[kind]?.removeLast()
            }
            if let job = job(for: (queues[kind] ?? []).reversed(), in: state) { return job }
        }
        return nil
    }

    /// For one large schema, or for as many small ones as make one small job.
    private func job(
        for subjectVersions: some Sequence<SubjectVersion>,
        in state: RegistryState
    ) -> SchemaJob? {
        var (batch, bytes) = ([SchemaSource](), 0)
        for subjectVersion in subjectVersions {
            guard let source = unsummarized(subjectVersion, in: state) else { continue }
            bytes += source.size
            guard batch.isEmpty || bytes <= SchemaJob.smallBytes else { break }
            batch.append(source)
        }
        guard let first = batch.first else { return nil }
        return SchemaJob(kind: first.isSmall ? .smallParse : .largeParse) { [batch, cache] in
            // Several requests may have asked for the same.
            for source in batch where source.summary.withLock({ $0 == nil }) {
                var parser = SchemaParser(cache: cache)
                let summary = Result { () throws(RegistryError) in try parser.parse(source) }.map {
                    SchemaSource.Summary(
                        fingerprints: source.content.fingerprints(of: $0),
                        recordName: $0.recordName,
                        warning: $0.warning
                    )
                }
                source.summary.withLock { $0 = summary }
            }
        }
    }
}

extension RegistryError {
    static func unresolved(_ reference: SchemaContent.Reference) -> Self {
        Self(
            .invalidSchema,
            "Invalid schema: the reference '\(reference.name.prefix(256))' names version "
                + "\(reference.target.version) of the subject "
                + "'\(reference.target.subject.prefix(256))', which is not registered."
        )
    }
}
