import Bytes
import Security

/// The users, ACLs and quotas of an image, their size as records, and the delegation tokens.
package struct SecurityState: Sendable {
    private(set) var users = UserTable()
    private(set) var acls = AclSet()
    private(set) var quotas = QuotaTable()
    private(set) var delegationTokens = DelegationTokenTable()
    /// The number of ``records``.
    package private(set) var recordCount = 0
    package private(set) var byteCount = 0

    /// The records for a snapshot; the same state gives the same records on every node.
    package var records: [SecurityRecord] { users.records + rules }

    /// The ACLs and quotas, which hold no secret.
    var rules: [SecurityRecord] {
        acls.all.map { .acl($0) }
            + quotas.all.flatMap { entity, values in
                values.all.map { .quota(entity, $0.key, $0.value) }
            }
    }

    mutating func replay(_ record: SecurityRecord) {
        count(stored(for: record), by: -1)
        switch record {
        case .credential(let user, let credential):
            users.set(credential.mechanism, of: user, to: credential)
        case .removeCredential(let user, let mechanism):
            guard users.credential(of: user, mechanism) != nil else { break }
            users.set(mechanism, of: user, to: nil)
            if users.user(user) == nil { delegationTokens.removeAll(of: Principal(user: user)) }
        case .bootstrapMark(let user, let isSuperUser):
            // An earlier user of the name must not become a super user through a token.
            if isSuperUser, !users.isBootstrapUser(user) {
                delegationTokens.removeAll(of: Principal(user: user))
            }
            users.mark(user, isSuperUser: isSuperUser)
        case .acl(let binding): acls.insert(binding)
        case .removeAcl(let binding): acls.remove(binding)
        case .quota(let entity, let key, let value): quotas.set(key, to: value, of: entity)
        }
        count(stored(for: record), by: 1)
    }

    mutating func replay(_ record: DelegationTokenRecord) { delegationTokens.replay(record) }

    /// The one of ``records`` that this record would replace or remove.
    func stored(for record: SecurityRecord) -> SecurityRecord? {
        switch record {
        case .credential(let user, let credential):
            users.credential(of: user, credential.mechanism).map { .credential(user: user, $0) }
        case .removeCredential(let user, let mechanism):
            users.credential(of: user, mechanism).map { .credential(user: user, $0) }
        case .bootstrapMark(let user, _):
            users.mark(of: user).map { .bootstrapMark(user: user, isSuperUser: $0) }
        case .acl(let binding), .removeAcl(let binding):
            acls.contains(binding) ? .acl(binding) : nil
        case .quota(let entity, let key, _): quotas[entity]?[key].map { .quota(entity, key, $0) }
        }
    }

    private mutating func count(_ record: SecurityRecord?, by change: Int) {
        guard let record else { return }
        recordCount += change
        byteCount += change * record.byteCount
    }

    /// Whether clients can log in by this metadata.
    package var hasCredentials: Bool { !users.isEmpty || delegationTokens.count > 0 }
}
