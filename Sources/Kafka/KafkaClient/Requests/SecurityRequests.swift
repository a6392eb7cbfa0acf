import Authentication
import Bytes
import KafkaMessages
import Security

extension DescribeAclsRequest {
    package static var all: Self {
        var request = Self()
        // The code for "any" is 1 in each of these fields.
        (request.resourceTypeFilter, request.patternTypeFilter) = (1, 1)
        (request.operation, request.permissionType) = (1, 1)
        (request.resourceNameFilter, request.principalFilter, request.hostFilter) = (nil, nil, nil)
        return request
    }
}

extension CreateAclsRequest {
    package init(_ acls: [AclBinding]) {
        self.init()
        creations = acls.map { acl in
            var entry = AclCreation()
            (entry.resourceType, entry.resourceName) = (acl.resourceType.rawValue, acl.resourceName)
            entry.resourcePatternType = acl.pattern.rawValue
            (entry.principal, entry.host) = (acl.principal.description, acl.host)
            entry.operation = acl.operation.rawValue
            entry.permissionType = acl.permission.rawValue
            return entry
        }
    }
}

extension DeleteAclsRequest {
    /// One exact filter per ACL that `creation` creates, so that no other ACL is deleted.
    package init(reverting creation: CreateAclsRequest) {
        self.init()
        filters = creation.creations.map { acl in
            var filter = DeleteAclsFilter()
            filter.resourceTypeFilter = acl.resourceType
            filter.resourceNameFilter = acl.resourceName
            filter.patternTypeFilter = acl.resourcePatternType
            (filter.principalFilter, filter.hostFilter) = (acl.principal, acl.host)
            (filter.operation, filter.permissionType) = (acl.operation, acl.permissionType)
            return filter
        }
    }
}

/// A request can change only one mechanism of a user.
extension AlterUserScramCredentialsRequest {
    /// Derives the salted password, which takes thousands of hashes.
    package init(user: String, _ mechanism: ScramMechanism, password: [UInt8], salt: [UInt8]) {
        self.init()
        var entry = ScramCredentialUpsertion()
        (entry.name, entry.mechanism, entry.salt) = (user, mechanism.rawValue, ByteSlice(salt))
        entry.iterations = ScramCredential.allowedIterations.lowerBound
        entry.saltedPassword = ByteSlice(
            mechanism.saltedPassword(password, salt: salt, iterations: entry.iterations)
        )
        upsertions = [entry]
    }

    package init(deleting mechanism: ScramMechanism, of users: [String]) {
        self.init()
        deletions = users.map { user in
            var entry = ScramCredentialDeletion()
            (entry.name, entry.mechanism) = (user, mechanism.rawValue)
            return entry
        }
    }
}

extension AlterClientQuotasRequest {
    /// A name of `nil` means the type's default entity, and a value of `nil` removes the quota.
    package init(
        entity: [(type: String, name: String?)],
        _ changes: [(key: String, value: Double?)]
    ) {
        self.init()
        var entry = EntryData()
        entry.entity = entity.map { type, name in
            var part = EntityData()
            (part.entityType, part.entityName) = (type, name)
            return part
        }
        entry.ops = changes.map { key, value in
            var operation = OpData()
            (operation.key, operation.value, operation.remove) = (key, value ?? 0, value == nil)
            return operation
        }
        entries = [entry]
    }
}
