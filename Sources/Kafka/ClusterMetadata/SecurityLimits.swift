import KafkaProtocol
import KafkaWire
import Security

/// The bounds of users, ACLs and quotas; the totals keep a snapshot within its one batch.
package enum SecurityLimits {
    /// The limit for a user name, a principal, a host or a resource name.
    package static let maxNameBytes = 1_024
    /// The limit for the stored form of a group id or transactional id, which has up to three bytes
    /// per client byte; it is below the length of a text that was truncated to fit its field.
    static let maxStoredIDBytes = 65_000
    package static let maxSaltBytes = 1_024
    /// Credentials, ACLs and quota values of a cluster together.
    package static let maxRecords = 100_000
    package static let maxBytes = 16 << 20
}

extension SecurityRecord {
    /// Refuses a record that is invalid whatever the stored state is.
    package func validate() throws(MetadataError) {
        switch self {
        case .credential(let user, let credential):
            try Self.check("a user name", user, else: .unacceptableCredential)
            try Self.check(credential)
        case .removeCredential(let user, _):
            try Self.check("a user name", user, else: .unacceptableCredential)
        // Such a mark names no user; it records that a change was made.
        case .bootstrapMark(let name, false) where name.hasPrefix(":"): return
        case .bootstrapMark:
            throw .init(
                .invalidRequest,
                "a bootstrap user can be created only by bootstrap.user.file"
            )
        case .acl(let binding): try Self.check(binding)
        case .quota(let entity, let key, _?) where !key.applies(to: entity):
            throw .init(
                .invalidRequest,
                "\(key.rawValue) cannot be set for \(entity): connection_creation_rate is for an"
                    + " ip, and the other quotas are for users and client ids"
            )
        case .quota(_, let key, let value?): try key.validate(value)
        case .removeAcl, .quota: return
        }
    }

    private static func check(_ credential: ScramCredential) throws(MetadataError) {
        let allowed = ScramCredential.allowedIterations
        guard allowed.contains(credential.iterations) else {
            throw .init(
                .unacceptableCredential,
                "a credential needs \(allowed.lowerBound) to \(allowed.upperBound) iterations, not"
                    + " \(credential.iterations)"
            )
        }
        guard (1...SecurityLimits.maxSaltBytes).contains(credential.salt.count) else {
            throw .init(
                .unacceptableCredential,
                "a salt must have 1 to \(SecurityLimits.maxSaltBytes) bytes"
            )
        }
        let length = credential.mechanism.keyBytes
        guard credential.storedKey.count == length, credential.serverKey.count == length else {
            throw .init(.unacceptableCredential, "the mechanism's keys have \(length) bytes")
        }
    }

    private static func check(_ binding: AclBinding) throws(MetadataError) {
        let isID =
            binding.pattern == .literal
            && (binding.resourceType == .group || binding.resourceType == .transactionalID)
        if !isID || !(1...SecurityLimits.maxStoredIDBytes).contains(binding.resourceName.utf8.count)
        {
            try check("a resource name", binding.resourceName, else: .invalidRequest)
        }
        try check("a principal", binding.principal.description, else: .invalidRequest)
        try check("a host", binding.host, else: .invalidRequest)
        if binding.resourceType == .cluster, binding.resourceName != ResourceType.clusterName {
            throw .init(
                .invalidRequest,
                "the cluster resource is named \(ResourceType.clusterName), not"
                    + " \(binding.resourceName.quotedInput)"
            )
        }
    }

    private static func check(
        _ subject: String,
        _ name: String,
        else code: ErrorCode
    ) throws(MetadataError) {
        guard (1...SecurityLimits.maxNameBytes).contains(name.wireByteCount) else {
            throw .init(code, "\(subject) must have 1 to \(SecurityLimits.maxNameBytes) bytes")
        }
    }
}
