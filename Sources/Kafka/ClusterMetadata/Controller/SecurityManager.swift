import KafkaProtocol
import Security

/// Changes users, ACLs and quotas.
enum SecurityManager {
    static func handle(
        _ command: SecurityCommand,
        isRetry: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) -> MetadataResult {
        if let refusal = SecurityCommand.refusal(at: draft.image.featureLevel) { throw refusal }
        switch command {
        case .alter(let changes, validateOnly: false):
            return alter(changes, isRetry: isRetry, in: &draft)
        case .alter(let changes, validateOnly: true):
            var fork = draft.fork()
            return alter(changes, isRetry: isRetry, in: &fork)
        case .bootstrap(let user, let credentials): try bootstrap(user, credentials, in: &draft)
        case .declare(let policy, let node, let epoch, let members):
            try PolicyManager.declare(
                policy,
                of: node,
                epoch: epoch,
                members: Int(members),
                in: &draft
            )
        }
        return .outcomes([.done])
    }

    /// Writes a record even if it changes nothing.
    ///
    /// The commit shows that this node still leads, so a deposed leader cannot confirm a rule that
    /// its successor has removed.
    private static func alter(
        _ changes: [[SecurityRecord]],
        isRetry: Bool,
        in draft: inout MetadataDraft
    ) -> MetadataResult {
        .each(changes) { (change) throws(MetadataError) in
            try check(change, isRetry: isRetry, in: draft.image)
            draft.add(change.map { .security($0) })
        }
    }

    /// Ignores the cluster's limits, because it is how an operator recovers from a lost password.
    private static func bootstrap(
        _ user: String,
        _ credentials: [ScramCredential],
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        guard !draft.image.users.wasBootstrapped(user) else { return }
        // Every mechanism is replaced, so that an earlier user of the name cannot log in as super user.
        guard credentials.map(\.mechanism) == ScramMechanism.allCases,
            Principal(user: user) != .anonymous
        else {
            throw .init(
                .unacceptableCredential,
                "a bootstrap user needs a credential per mechanism, and a name other than"
                    + " \(Principal.anonymous.name)"
            )
        }
        var records = credentials.map { SecurityRecord.credential(user: user, $0) }
        for record in records { try record.validate() }
        records.append(.bootstrapMark(user: user, isSuperUser: true))
        draft.add(records.map { .security($0) })
    }

    /// Checks the records of one change, which takes effect as a whole or not at all.
    static func check(
        _ change: [SecurityRecord],
        isRetry: Bool,
        in image: MetadataImage
    ) throws(MetadataError) {
        for record in change {
            try record.validate()
            if case .bootstrapMark(let name, _) = record, image.users.wasBootstrapped(name) {
                throw .init(.invalidRequest, "this bootstrap change has already been applied")
            }
            if case .quota(_, let key, _) = record { try key.require(image.featureLevel) }
            if case .removeCredential(let user, let mechanism) = record, !isRetry,
                image.users.credential(of: user, mechanism) == nil
            {
                throw .init(.resourceNotFound, "user \(user.quotedInput) has no such credential")
            }
        }
        try checkLimits(adding: change, to: image.security)
    }

    /// A removal, or a replacement that is not larger, passes even above the limits.
    private static func checkLimits(
        adding change: [SecurityRecord],
        to state: SecurityState
    ) throws(MetadataError) {
        var (records, bytes) = (0, 0)
        for record in change {
            switch record {
            case .removeCredential, .removeAcl, .quota(_, _, nil): continue
            case .quota(let entity, _, _)
            where state.quotas[entity] == nil && state.quotas.count >= QuotaTable.maxEntities:
                throw .init(
                    .policyViolation,
                    "a cluster has quotas for at most \(QuotaTable.maxEntities) entities; remove"
                        + " some, or use a default"
                )
            case .credential, .bootstrapMark, .acl, .quota:
                let replaced = state.stored(for: record)
                if replaced == nil { records += 1 }
                bytes += record.byteCount - (replaced?.byteCount ?? 0)
            }
        }
        guard records == 0 || state.recordCount + records <= SecurityLimits.maxRecords,
            bytes <= 0 || state.byteCount + bytes <= SecurityLimits.maxBytes
        else {
            throw .init(
                .policyViolation,
                "a cluster has at most \(SecurityLimits.maxRecords) credentials, ACLs and quotas,"
                    + " of \(SecurityLimits.maxBytes) bytes in all; remove some first"
            )
        }
    }
}
