import JSONParsing
import Schemas
import Security

/// An error of the registry's API, with Confluent's code.
package struct RegistryError: Error, Equatable, CustomStringConvertible {
    /// The first three digits are the HTTP status.
    package enum Kind: Int, Sendable {
        case badRequest = 400, noRoute = 404, badMethod = 405, incompatible = 409
        case forbidden = 40301
        case noSubject = 40401, noVersion, noSchema
        case subjectSoftDeleted = 40404, subjectNotSoftDeleted
        case versionSoftDeleted = 40406, versionNotSoftDeleted
        case noLevel = 40408, noMode
        case invalidSchema = 42201, invalidVersion, invalidLevel, invalidMode
        case notPermitted = 42205, referenced, idMismatch
        case invalidSubject = 42208, tooLarge, invalidRuleSet, contextNotEmpty
        case store = 50001, timeout
        case noLeader = 50004
    }

    package let kind: Kind
    package let message: String
    /// The permission that a forbidden request lacks.
    package private(set) var missing: RegistryPermission?

    package init(_ kind: Kind, _ message: String) { (self.kind, self.message) = (kind, message) }

    init(_ error: SchemaError) { self.init(.invalidSchema, "Invalid schema: \(error)") }

    package var code: Int { kind.rawValue }
    package var status: Int { code < 1000 ? code : code / 100 }
    package var description: String { message }

    package var json: ExactJSON {
        .object([("error_code", .integer(code)), ("message", .string(message))])
    }

    static func forbidden(_ permission: RegistryPermission, _ message: String? = nil) -> Self {
        let place = permission.type == .cluster ? "the cluster" : "the topic '\(permission.name)'"
        var error = Self(
            .forbidden,
            message ?? "This needs an ACL that allows \(permission.operation) on \(place)."
        )
        error.missing = permission
        return error
    }

    static func noSubject(_ subject: String) -> Self {
        Self(.noSubject, "Subject '\(subject)' not found.")
    }
}

/// An operation on a resource of Kafka's ACLs.
package struct RegistryPermission: Sendable, Equatable {
    package let operation: AclOperation
    package let type: ResourceType
    package let name: String

    /// A subject is guarded by the topic of its name without the context and `-key` or `-value`.
    ///
    /// The cluster guards `nil` and the settings of a context.
    package init(_ operation: AclOperation, subject: String?) {
        self.operation = operation
        let own = subject.map { QualifiedSubject($0).name } ?? ""
        type = own.isEmpty ? .cluster : .topic
        name =
            own.isEmpty
            ? ResourceType.clusterName
            : own.removing(suffix: "-value") ?? own.removing(suffix: "-key") ?? own
    }
}

/// What the sender of a request may do.
package struct RegistryAccess: Sendable {
    private let allows: @Sendable (RegistryPermission) -> Bool

    package init(allows: @escaping @Sendable (RegistryPermission) -> Bool) { self.allows = allows }

    func sees(_ subject: String?) -> Bool {
        allows(RegistryPermission(.describe, subject: subject))
    }

    func require(_ operation: AclOperation, subject: String?) throws(RegistryError) {
        let permission = RegistryPermission(operation, subject: subject)
        guard allows(permission) else { throw .forbidden(permission) }
    }
}

extension String {
    func removing(suffix: String) -> String? {
        guard utf8.reversed().starts(with: suffix.utf8.reversed()) else { return nil }
        return String(decoding: utf8.dropLast(suffix.utf8.count), as: UTF8.self)
    }
}

typealias Members = [(name: String, value: ExactJSON)]

extension ExactJSON {
    static func integer(_ value: some BinaryInteger) -> Self { .number(String(value)) }

    var int32Value: Int32? { integerValue.flatMap { Int32(exactly: $0) } }

    /// A member that is neither absent nor null.
    func given(_ name: String) -> ExactJSON? {
        if case .null? = self[name] { nil } else { self[name] }
    }

    /// A record may have more values than a request, since it inherits from an earlier version.
    static func document(_ bytes: [UInt8], maxValues: Int = 200_000) -> ExactJSON? {
        try? ExactJSON(parsing: bytes, maxDepth: 32, maxValues: maxValues)
    }
}
