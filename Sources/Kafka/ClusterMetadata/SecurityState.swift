import Bytes
import Security

/// The users, ACLs and quotas of an image, and their size as records.
struct SecurityState: Sendable {
    private(set) var users = UserTable()
    private(set) var acls = AclSet()
    private(set) var quotas = QuotaTable()
    /// The number of ``records``.
    private(set) var recordCount = 0
    private(set) var byteCount = 0

    /// The records for a snapshot; the same state gives the same records on every node.
    var records: [SecurityRecord] { users.records + rules }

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
        case .removeCredential(let user, let mechanism): users.set(mechanism, of: user, to: nil)
        case .bootstrapMark(let user, let isSuperUser): users.mark(user, isSuperUser: isSuperUser)
        case .acl(let binding): acls.insert(binding)
        case .removeAcl(let binding): acls.remove(binding)
        case .quota(let entity, let key, let value): quotas.set(key, to: value, of: entity)
        }
        count(stored(for: record), by: 1)
    }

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
}

extension MetadataImage {
    package var users: UserTable { security.users }
    package var acls: AclSet { security.acls }
    package var quotas: QuotaTable { security.quotas }

    /// The records that users, ACLs and quotas take in a snapshot.
    package var securityRecordCount: Int { security.recordCount }

    /// The records of users, ACLs and quotas.
    package var securityRecords: [SecurityRecord] { security.records }

    /// The same image for a place that must hold no credential.
    package var withoutUsers: MetadataImage {
        guard !users.records.isEmpty else { return self }
        var image = self
        image.security = SecurityState()
        for record in security.rules { image.security.replay(record) }
        return image
    }
}
