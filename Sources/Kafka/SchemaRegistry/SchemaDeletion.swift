import JSONParsing

/// Decides soft deletions, after which an id still resolves, and permanent ones.
struct SchemaDeletion {
    let settings: RegistrySettings

    private var state: RegistryState { settings.state }
    private var isPermanent: Bool { settings.request.flag("permanent") }

    func delete(_ subject: String) throws(RegistryError) -> RegistryDecision {
        let all = state.versions(of: subject, withDeleted: true)
        let live = all.filter { !$0.isDeleted }
        guard let last = all.last else { throw .noSubject(subject) }
        guard isPermanent == live.isEmpty else {
            throw isPermanent
                ? RegistryError(
                    .subjectNotSoftDeleted,
                    "Subject '\(subject)' was not deleted first before being permanently deleted"
                )
                : RegistryError(
                    .subjectSoftDeleted,
                    "Subject '\(subject)' was soft deleted. Set permanent=true to delete permanently"
                )
        }
        let deleted = isPermanent ? all : live
        try check(deleted, of: subject)
        // It replaces the subject's earlier one in compaction, so it covers those versions too.
        let soft = RegistryRecord(
            .deleteSubject(subject),
            [("subject", .string(subject)), ("version", .integer(last.subjectVersion.version))]
        )
        return RegistryDecision(
            response: .array(deleted.map { .integer($0.subjectVersion.version) }),
            records: (isPermanent ? tombstones(of: all) : [soft]) + forgetSettings(of: subject),
            subject: subject
        )
    }

    func delete(_ subjectVersion: SubjectVersion) throws(RegistryError) -> RegistryDecision {
        var version = try state.find(
            subjectVersion,
            withDeleted: isPermanent || subjectVersion.version != -1
        )
        guard isPermanent == version.isDeleted else {
            let name =
                "Subject '\(subjectVersion.subject)' Version \(version.subjectVersion.version)"
            throw isPermanent
                ? RegistryError(
                    .versionNotSoftDeleted,
                    "\(name) was not deleted first before being permanently deleted"
                )
                : RegistryError(
                    .versionSoftDeleted,
                    "\(name) was soft deleted. Set permanent=true to delete permanently"
                )
        }
        try check([version], of: subjectVersion.subject)
        version.isDeleted = true
        let wasLast = !isPermanent && state.versions(of: subjectVersion.subject).count == 1
        return RegistryDecision(
            response: .integer(version.subjectVersion.version),
            records: (isPermanent ? tombstones(of: [version]) : [version.record])
                + (wasLast ? forgetSettings(of: subjectVersion.subject) : []),
            subject: subjectVersion.subject
        )
    }

    /// A soft-deleted schema still decodes records, so what it refers to must stay too.
    private func check(_ versions: [StoredVersion], of subject: String) throws(RegistryError) {
        try settings.requireWritable(subject)
        let subjectVersions = Set(versions.map(\.subjectVersion))
        for version in versions {
            let others = (state.referrers[version.subjectVersion] ?? []).filter {
                !subjectVersions.contains($0)
            }
            guard others.contains(where: { isPermanent || state[$0]?.isDeleted == false }) else {
                continue
            }
            throw RegistryError(
                .referenced,
                "One or more references exist to version \(version.subjectVersion.version) of '\(subject)'; "
                    + "delete the schemas that use it\(isPermanent ? " permanently" : "") first."
            )
        }
    }

    private func tombstones(of versions: [StoredVersion]) -> [RegistryRecord] {
        versions.prefix(1).map { state.highestIDs.record(of: $0.subjectVersion.context) }
            + versions.flatMap { state.tombstones(of: .schema($0.subjectVersion)) }
    }

    private func forgetSettings(of subject: String) -> [RegistryRecord] {
        [RegistryKey.config(subject), .mode(subject)].filter(state.exists).flatMap(state.tombstones)
    }
}
