import Bytes
import KafkaProtocol
import KafkaWire
import Security

/// Records which link copied an ACL, a quota or a user; only that link may remove it.
///
/// Any other change of a rule, even to the same value, makes it this cluster's own.
package struct CopiedRules: Sendable {
    private enum Key: Hashable, Sendable {
        case acl(AclBinding)
        case quota(QuotaEntity, QuotaKey)
        /// A user with all its credentials.
        case user(Principal)

        init?(_ record: SecurityRecord) {
            switch record {
            case .acl(let binding), .removeAcl(let binding): self = .acl(binding)
            case .quota(let entity, let key, _): self = .quota(entity, key)
            case .credential(let name, _), .removeCredential(let name, _):
                self = .user(Principal(user: name))
            case .bootstrapMark: return nil
            }
        }

        var removal: SecurityRecord {
            switch self {
            case .acl(let binding): .removeAcl(binding)
            case .quota(let entity, let key): .quota(entity, key, nil)
            case .user(let user): .removeCredential(user: user.name, .sha256)
            }
        }
    }

    private var owners = PersistentMap<Key, KafkaUUID>()

    /// The link that copied the rule which this record sets or removes.
    package func owner(of rule: SecurityRecord) -> KafkaUUID? { Key(rule).flatMap { owners[$0] } }

    package func owner(ofUser name: String) -> KafkaUUID? { owners[.user(Principal(user: name))] }

    /// The record that removes the rule, and by which it is marked; `nil` for a bootstrap mark.
    static func removal(of rule: SecurityRecord) -> SecurityRecord? { Key(rule)?.removal }

    /// In the same order on every node.
    var records: [LinkRecord] {
        var encoded: [(bytes: [UInt8], record: LinkRecord)] = []
        owners.forEach { key, owner in
            encoded.append((key.removal.encoded().array, .copied(linkID: owner, key.removal)))
        }
        return encoded.sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }.map(\.record)
    }

    mutating func setOwner(of rule: SecurityRecord, to link: KafkaUUID?) {
        guard let key = Key(rule), owners[key] != link else { return }
        if let link { owners[key] = link } else { _ = owners.remove(key) }
    }

    mutating func forget(link: KafkaUUID) {
        for key in owners.keys where owners[key] == link { _ = owners.remove(key) }
    }

    /// Whether the name has rights here without any ACL, so that no link may set its password.
    package static func isReserved(user name: String, in image: MetadataImage) -> Bool {
        let principal = Principal(user: name)
        return principal == .anonymous || name == AclBinding.wildcard
            || image.users.wasBootstrapped(name) || image.policies.hasSuperUser(principal)
    }
}
