import KafkaProtocol
import Security

/// Changes of users, ACLs and quotas.
extension MetadataController {
    mutating func handle(_ command: SecurityCommand, isRetry: Bool) -> Decision<MetadataResult> {
        if let refusal = SecurityCommand.refusal(at: decided.featureLevel) {
            return Decision(records: [], result: .refused(refusal.outcome))
        }
        switch command {
        case .alter(let changes, validateOnly: false): return alter(changes, isRetry: isRetry)
        case .alter(let changes, validateOnly: true):
            var preview = self
            return Decision(records: [], result: preview.alter(changes, isRetry: isRetry).result)
        case .bootstrap(let user, let credentials): return bootstrap(user, credentials)
        case .declare(let policy, let node, let epoch, let members):
            return one { (controller) throws(MetadataError) in
                try controller.declare(policy, of: node, epoch: epoch, members: Int(members))
            }
        }
    }

    /// Also writes a record that changes nothing.
    ///
    /// Its commit shows that this node still leads, so a deposed leader cannot confirm a rule that
    /// its successor has removed.
    private mutating func alter(
        _ changes: [[SecurityRecord]],
        isRetry: Bool
    ) -> Decision<MetadataResult> {
        each(changes) { (controller, change) throws(MetadataError) in
            for record in change { try controller.check(record, isRetry: isRetry) }
            try controller.checkLimits(adding: change)
            return controller.decide(change.map { .security($0) }, ())
        }
    }

    /// Ignores the cluster's limits, as it is the way back from a lost password.
    private mutating func bootstrap(
        _ user: String,
        _ credentials: [ScramCredential]
    ) -> Decision<MetadataResult> {
        one { (controller) throws(MetadataError) in
            guard !controller.decided.users.wasBootstrapped(user) else {
                return Decision(records: [], result: ())
            }
            // Whoever held the name before must keep no way to log in as the super user.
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
            return controller.decide(records.map { .security($0) }, ())
        }
    }

    func check(_ record: SecurityRecord, isRetry: Bool) throws(MetadataError) {
        try record.validate()
        if case .bootstrapMark(let name, _) = record, decided.users.wasBootstrapped(name) {
            throw .init(.invalidRequest, "this change is made only once")
        }
        if case .quota(_, let key, _) = record { try key.require(decided.featureLevel) }
        if case .removeCredential(let user, let mechanism) = record, !isRetry,
            decided.users.credential(of: user, mechanism) == nil
        {
            throw .init(.resourceNotFound, "user \(user.quotedInput) has no such credential")
        }
    }

    /// Removals, and replacements that are no longer, pass at any size.
    func checkLimits(adding change: [SecurityRecord]) throws(MetadataError) {
        let state = decided.security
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
