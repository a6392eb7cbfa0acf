import Glibc
import Security

/// The ACLs of one resource pattern, by principal and host.
struct ResourceAcls: Sendable {
    static let everyUser = Principal(user: AclBinding.wildcard)
    static let everyGroup = Principal(group: AclBinding.wildcard)

    private struct Subject: Hashable {
        let principal: Principal
        /// `nil` for every host.
        let host: AclHost?

        init(_ principal: Principal, _ host: AclHost?) {
            self.principal = principal
            self.host = host
        }

        init(of binding: AclBinding) {
            self.init(
                binding.principal,
                binding.host == AclBinding.wildcard ? nil : AclHost(binding.host)
            )
        }
    }

    private struct Entry {
        /// Kept, because two bindings can grant the same: by implication, or by two spellings of a host.
        let bindings: [AclBinding]
        let grants: AclGrants

        init(_ bindings: [AclBinding]) {
            self.bindings = bindings
            grants = bindings.reduce(AclGrants()) { $0.union(AclGrants($1)) }
        }
    }

    private let type: ResourceType
    private let name: String
    private let pattern: AclBinding.Pattern
    private var entries = PersistentMap<Subject, Entry>()
    /// While these counts are zero, a check skips the lookups for such bindings.
    private var bindingsWithHost = 0
    private var bindingsOfEveryUser = 0
    private var bindingsOfGroups = 0

    /// Creates an empty set for the binding's resource pattern.
    init(of binding: AclBinding) {
        type = binding.resourceType
        name = binding.resourceName
        pattern = binding.pattern
    }

    var isEmpty: Bool { entries.isEmpty }

    func isFor(
        _ type: ResourceType,
        _ name: some Sequence<UInt8>,
        _ pattern: AclBinding.Pattern
    ) -> Bool {
        self.type == type && self.pattern == pattern && self.name.utf8.elementsEqual(name)
    }

    /// The binding must be new.
    mutating func insert(_ binding: AclBinding) {
        let subject = Subject(of: binding)
        entries[subject] = Entry((entries[subject]?.bindings ?? []) + [binding])
        count(subject, by: 1)
    }

    /// The binding must be there.
    mutating func remove(_ binding: AclBinding) {
        let subject = Subject(of: binding)
        let rest = entries[subject]?.bindings.filter { $0 != binding } ?? []
        entries[subject] = rest.isEmpty ? nil : Entry(rest)
        count(subject, by: -1)
    }

    private mutating func count(_ subject: Subject, by change: Int) {
        if subject.host != nil { bindingsWithHost += change }
        if subject.principal == Self.everyUser { bindingsOfEveryUser += change }
        if subject.principal.isGroup { bindingsOfGroups += change }
    }

    func grants(to client: ClientIdentity) -> AclGrants {
        var grants = AclGrants()
        func add(_ principal: Principal, _ host: AclHost?) {
            if let entry = entries[Subject(principal, host)] { grants = grants.union(entry.grants) }
        }
        func add(_ host: AclHost?) {
            add(client.principal, host)
            if bindingsOfEveryUser > 0 { add(Self.everyUser, host) }
            guard bindingsOfGroups > 0, !client.groups.isEmpty else { return }
            add(Self.everyGroup, host)
            for group in client.groups { add(group, host) }
        }
        add(nil)
        if bindingsWithHost > 0 { add(AclHost(client.host)) }
        return grants
    }
}

/// A host, compared as an address: all spellings of an IPv6 address are equal, and an IPv4 address
/// equals its IPv4-mapped form.
enum AclHost: Hashable {
    case address(high: UInt64, low: UInt64)
    /// Text that is no IP address.
    case other(String)

    init(_ text: String) {
        var ipv4 = in_addr()
        if inet_pton(AF_INET, text, &ipv4) == 1 {
            self = .address(high: 0, low: 0xffff << 32 | UInt64(UInt32(bigEndian: ipv4.s_addr)))
            return
        }
        var bare = text
        if text.utf8.contains(where: Self.isBracketOrZone) {
            let address = text.utf8.drop { $0 == UInt8(ascii: "[") }
            bare = String(decoding: address.prefix { !Self.isBracketOrZone($0) }, as: UTF8.self)
        }
        var ipv6: (UInt64, UInt64) = (0, 0)
        self =
            inet_pton(AF_INET6, bare, &ipv6) == 1
            ? .address(high: UInt64(bigEndian: ipv6.0), low: UInt64(bigEndian: ipv6.1))
            : .other(text)
    }

    private static func isBracketOrZone(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "]") || byte == UInt8(ascii: "%")
    }
}

/// What some ACLs allow and deny.
package struct AclGrants: Equatable, Sendable {
    package private(set) var allowed = AclOperations()
    package private(set) var denied = AclOperations()

    init() {}

    /// Only an allow implies other operations: a deny of Read does not deny Describe.
    init(_ binding: AclBinding) {
        let named = binding.operation == .all ? .every : AclOperations([binding.operation])
        switch (binding.permission, binding.operation) {
        case (.deny, _): denied = named
        case (.allow, .read), (.allow, .write), (.allow, .delete), (.allow, .alter):
            allowed = named.union(AclOperations([.describe]))
        case (.allow, .alterConfigs): allowed = named.union(AclOperations([.describeConfigs]))
        case (.allow, _): allowed = named
        }
    }

    /// A deny wins over every allow.
    package var effective: AclOperations { AclOperations(bits: allowed.bits & ~denied.bits) }

    func union(_ other: Self) -> Self {
        var both = self
        both.allowed = allowed.union(other.allowed)
        both.denied = denied.union(other.denied)
        return both
    }
}

/// A set of operations, as the bits of Kafka's authorized operations (KIP-430).
package struct AclOperations: Equatable, Sendable {
    package let bits: Int32

    package static let every = AclOperations(AclOperation.allCases)

    package init(bits: Int32 = 0) { self.bits = bits }

    package init(_ operations: [AclOperation]) {
        bits = operations.reduce(0) { $0 | 1 << Int32($1.rawValue) }
    }

    package func contains(_ operation: AclOperation) -> Bool {
        bits & 1 << Int32(operation.rawValue) != 0
    }

    package func union(_ other: Self) -> Self { Self(bits: bits | other.bits) }

    package func intersection(_ other: Self) -> Self { Self(bits: bits & other.bits) }
}
