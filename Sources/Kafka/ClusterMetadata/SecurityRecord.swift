import Bytes
import Security

/// One change of users, ACLs or quotas; replaying it twice is the same as once.
package enum SecurityRecord: Equatable, Sendable, BinaryCodable {
    case credential(user: String, ScramCredential)
    case removeCredential(user: String, ScramMechanism)
    /// See ``UserTable/isBootstrapUser(_:)``.
    case bootstrapMark(user: String, isSuperUser: Bool)
    case acl(AclBinding)
    case removeAcl(AclBinding)
    /// A `nil` value removes the quota.
    case quota(QuotaEntity, QuotaKey, Double?)

    var byteCount: Int { encoded().count }

    package static let layout = Layout<Self>(cases: [
        Case(1, Self.credential) {
            if case .credential(let user, let credential) = $0 { (user, credential) } else { nil }
        },
        Case(2, Self.removeCredential) {
            if case .removeCredential(let user, let mechanism) = $0 {
                (user, mechanism)
            } else {
                nil
            }
        },
        Case(3, Self.bootstrapMark) {
            if case .bootstrapMark(let user, let isSuper) = $0 { (user, isSuper) } else { nil }
        },
        Case(4, Self.acl) { if case .acl(let binding) = $0 { binding } else { nil } },
        Case(5, Self.removeAcl) { if case .removeAcl(let binding) = $0 { binding } else { nil } },
        Case(6, Self.quota) {
            if case .quota(let entity, let key, let value) = $0 {
                (entity, key, value)
            } else {
                nil
            }
        },
    ])
}

extension ScramCredential: BinaryCodable {
    /// The mechanism comes first, and determines the length of the keys.
    package static let layout = Layout(cases: ScramMechanism.allCases.map(credential(of:))) { tag in
        .unsupportedVersion(Int16(Int8(bitPattern: tag)))
    }

    private static func credential(of mechanism: ScramMechanism) -> Case<Self> {
        let fields = Layout(
            Self.init,
            fields: Field(\.mechanism, as: .constant(mechanism)),
            Field(\.iterations),
            Field(\.storedSalt, as: .counted(.standard, count: .uint16)),
            Field(\.storedKey, as: .bytes(count: mechanism.keyBytes)),
            Field(\.serverKey, as: .bytes(count: mechanism.keyBytes))
        )
        return Case(UInt8(mechanism.rawValue), fields) { $0.mechanism == mechanism }
    }

    /// A salt is cut to what its length can express; one that long is refused either way.
    private var storedSalt: [UInt8] { Array(salt.prefix(Int(UInt16.max))) }
}

extension AclBinding: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        \.permission,
        \.principal,
        \.host,
        \.operation,
        \.resourceType,
        \.resourceName,
        \.pattern
    )
}

extension ScramMechanism: BinaryCodable {}
extension AclBinding.Permission: BinaryCodable {}
extension AclBinding.Pattern: BinaryCodable {}
extension AclOperation: BinaryCodable {}
extension ResourceType: BinaryCodable {}

extension Principal: BinaryCodable {
    package static let layout = String.layout.map(
        { Principal($0) },
        encoding: \.description,
        else: { _ in .unexpectedNull(field: "principal type") }
    )
}

extension Layout<[Principal]> {
    /// The groups of a client; needs ``FeatureLevel/level6``.
    package static let groups = Layout.list(
        String.layout.map(Principal.init(group:), encoding: \.name),
        count: Layout<Int>.uint16.require(
            { (1...ClientIdentity.maxGroups).contains($0) },
            else: { .invalidLength(Int64($0)) }
        )
    )
}

extension QuotaEntity: BinaryCodable {
    package static let layout = Layout.list(.pair(String.layout, String?.layout)).map(
        { try? QuotaEntity(validating: $0) },
        encoding: \.components,
        else: { _ in .unexpectedNull(field: "quota") }
    )
}

extension QuotaKey: BinaryCodable {
    package static let layout = String.layout.map(
        QuotaKey.init(rawValue:),
        encoding: \.rawValue,
        else: { _ in .unexpectedNull(field: "quota") }
    )
}
