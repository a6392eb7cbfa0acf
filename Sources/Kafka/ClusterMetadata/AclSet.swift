import Security

/// The cluster's ACLs, indexed so that a check allocates nothing and does not depend on their
/// number.
///
/// A copy is free, and a change after a copy allocates a few small nodes. A check reads the
/// resource's name once, and looks up the name, the wildcard, and each prefix of the name that is
/// as long as the name of some prefixed ACL.
///
/// Names of resources and principals are in the form that `String(wireBytes:)` gives.
package struct AclSet: Sendable {
    /// Keyed by ``NameHash``; a list has several elements only if hashes collide.
    private var resources = PersistentMap<UInt64, [ResourceAcls]>()
    private var byPrincipal = PersistentMap<Principal, PersistentMap<AclBinding, Void>>()
    /// In ascending order of length.
    private var prefixLengths: [PrefixLength] = []
    package private(set) var count = 0
    /// The number of ACLs for `Group:` principals, and of the denials among them.
    package private(set) var countForGroups = (all: 0, denials: 0)
    /// Counts the changes; it means nothing across nodes or restarts.
    package private(set) var revision = 0

    private struct PrefixLength {
        let type: ResourceType
        let bytes: Int
        var bindings: Int
    }

    package init() {}

    package init(_ bindings: some Sequence<AclBinding>) {
        for binding in bindings { insert(binding) }
    }

    package var isEmpty: Bool { count == 0 }

    package func contains(_ binding: AclBinding) -> Bool {
        byPrincipal[binding.principal]?[binding] != nil
    }

    /// In an order that depends only on the bindings.
    package var all: [AclBinding] { filter { _ in true } }

    /// In the order of ``all``.
    package func filter(_ isIncluded: (AclBinding) -> Bool) -> [AclBinding] {
        var found: [AclBinding] = []
        byPrincipal.forEach { _, bindings in
            bindings.forEach { binding, _ in if isIncluded(binding) { found.append(binding) } }
        }
        return found.sorted(by: Self.precedes)
    }

    // MARK: Changes

    /// - Returns: Whether the binding is new.
    @discardableResult
    package mutating func insert(_ binding: AclBinding) -> Bool {
        guard !contains(binding) else { return false }
        var own = byPrincipal[binding.principal] ?? PersistentMap()
        own[binding] = ()
        byPrincipal[binding.principal] = own
        changeResource(of: binding) { $0.insert(binding) }
        count(binding, by: 1)
        return true
    }

    /// - Returns: Whether the binding was there.
    @discardableResult
    package mutating func remove(_ binding: AclBinding) -> Bool {
        guard var own = byPrincipal[binding.principal], own.remove(binding) != nil else {
            return false
        }
        byPrincipal[binding.principal] = own.isEmpty ? nil : own
        changeResource(of: binding) { $0.remove(binding) }
        count(binding, by: -1)
        return true
    }

    private mutating func changeResource(
        of binding: AclBinding,
        _ change: (inout ResourceAcls) -> Void
    ) {
        let name = binding.resourceName.utf8
        let key = NameHash(binding.resourceType, name).key(binding.pattern)
        var bucket = resources[key] ?? []
        let known = bucket.firstIndex { $0.isFor(binding.resourceType, name, binding.pattern) }
        var resource = known.map { bucket.remove(at: $0) } ?? ResourceAcls(of: binding)
        change(&resource)
        if !resource.isEmpty { bucket.append(resource) }
        resources[key] = bucket.isEmpty ? nil : bucket
    }

    private mutating func count(_ binding: AclBinding, by change: Int) {
        count += change
        revision += 1
        if binding.principal.isGroup {
            countForGroups.all += change
            if binding.permission == .deny { countForGroups.denials += change }
        }
        guard binding.pattern == .prefixed else { return }
        let (type, bytes) = (binding.resourceType, binding.resourceName.utf8.count)
        if let index = prefixLengths.firstIndex(where: { $0.type == type && $0.bytes == bytes }) {
            prefixLengths[index].bindings += change
            if prefixLengths[index].bindings == 0 { prefixLengths.remove(at: index) }
        } else {
            let index = prefixLengths.firstIndex { $0.bytes > bytes } ?? prefixLengths.endIndex
            prefixLengths.insert(PrefixLength(type: type, bytes: bytes, bindings: 1), at: index)
        }
    }

    // MARK: Checks

    /// The grants that a resource's ACLs give a client; `nil` if the resource has no ACL for any
    /// principal.
    package func grants(
        to client: ClientIdentity,
        on type: ResourceType,
        _ name: String
    ) -> AclGrants? {
        grants(to: client, on: type, name, includingLiteral: true)
    }

    /// Whether an ACL allows the operation on some resource of a type (KIP-679).
    ///
    /// An allow does not count if one deny covers all its resources. The cost grows with the number
    /// of the client's own ACLs.
    package func allows(
        _ client: ClientIdentity,
        _ operation: AclOperation,
        onAny type: ResourceType
    ) -> Bool {
        let host = AclHost(client.host)
        var isAllowed = false
        for principal in [client.principal, ResourceAcls.everyUser] + Self.groups(of: client) {
            byPrincipal[principal]?.forEach { binding, _ in
                guard !isAllowed, binding.resourceType == type,
                    AclGrants(binding).allowed.contains(operation),
                    binding.host == AclBinding.wildcard || AclHost(binding.host) == host
                else { return }
                let isWildcard =
                    binding.pattern == .literal && binding.resourceName == AclBinding.wildcard
                let covering = grants(
                    to: client,
                    on: type,
                    isWildcard ? "" : binding.resourceName,
                    includingLiteral: binding.pattern == .literal
                )
                isAllowed = covering?.denied.contains(operation) != true
            }
        }
        return isAllowed
    }

    /// Whether any ACL denies something to one of the client's groups, from whichever address.
    package func deniesGroups(of client: ClientIdentity) -> Bool {
        var isDenied = false
        for group in Self.groups(of: client) {
            byPrincipal[group]?.forEach { binding, _ in
                if binding.permission == .deny { isDenied = true }
            }
        }
        return isDenied
    }

    private static func groups(of client: ClientIdentity) -> [Principal] {
        client.groups.isEmpty ? [] : client.groups + [ResourceAcls.everyGroup]
    }

    private func grants(
        to client: ClientIdentity,
        on type: ResourceType,
        _ name: String,
        includingLiteral: Bool
    ) -> AclGrants? {
        var found: AclGrants?
        func add(_ hash: NameHash, _ name: some Collection<UInt8>, _ pattern: AclBinding.Pattern) {
            guard let bucket = resources[hash.key(pattern)] else { return }
            for resource in bucket where resource.isFor(type, name, pattern) {
                found = resource.grants(to: client).union(found ?? AclGrants())
            }
        }
        var name = name
        name.withUTF8 { bytes in
            var hash = NameHash(type, EmptyCollection())
            var hashed = 0
            for length in prefixLengths where length.type == type {
                guard length.bytes <= bytes.count else { break }
                hash.append(bytes[hashed..<length.bytes])
                hashed = length.bytes
                add(hash, bytes[..<hashed], .prefixed)
            }
            hash.append(bytes[hashed...])
            if includingLiteral { add(hash, bytes, .literal) }
        }
        let wildcard = CollectionOfOne(UInt8(ascii: "*"))
        add(NameHash(type, wildcard), wildcard, .literal)
        return found
    }

    private static func precedes(_ a: AclBinding, _ b: AclBinding) -> Bool {
        func order(_ a: String, _ b: String) -> Bool? {
            a.utf8.elementsEqual(b.utf8) ? nil : a.utf8.lexicographicallyPrecedes(b.utf8)
        }
        func order<T: RawRepresentable<Int8>>(_ a: T, _ b: T) -> Bool? {
            a.rawValue == b.rawValue ? nil : a.rawValue < b.rawValue
        }
        if let order = order(a.resourceType, b.resourceType) { return order }
        if let order = order(a.resourceName, b.resourceName) { return order }
        if let order = order(a.pattern, b.pattern) { return order }
        if let order = order(a.principal.type, b.principal.type) { return order }
        if let order = order(a.principal.name, b.principal.name) { return order }
        if let order = order(a.host, b.host) { return order }
        if let order = order(a.operation, b.operation) { return order }
        return order(a.permission, b.permission) ?? false
    }
}

/// FNV-1a, which computes the hashes of all prefixes of a name in one pass.
///
/// Only principals that may create ACLs can make stored names collide.
private struct NameHash {
    private var value: UInt64

    init(_ type: ResourceType, _ name: some Sequence<UInt8>) {
        value = 0xcbf2_9ce4_8422_2325 ^ (UInt64(type.rawValue) << 32)
        append(name)
    }

    mutating func append(_ bytes: some Sequence<UInt8>) {
        for byte in bytes { value = (value ^ UInt64(byte)) &* 0x100_0000_01b3 }
    }

    func key(_ pattern: AclBinding.Pattern) -> UInt64 { pattern == .literal ? value : ~value }
}
