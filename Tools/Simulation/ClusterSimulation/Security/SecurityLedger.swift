import ClusterMetadata
import Security

/// The changes of users, ACLs and quotas that one administrator has sent, one after the other.
///
/// A *position* is a number of changes. At a position, all acknowledged changes before it are in
/// force, and no later one. A change that is not acknowledged may take effect at any later time.
struct SecurityLedger {
    /// The subject that a change sets or removes.
    enum Key: Hashable {
        case credential(user: String, ScramMechanism)
        case acl(AclBinding)
        case quota(QuotaEntity, QuotaKey)
        case bootstrapMark(user: String)

        init(_ record: SecurityRecord) {
            switch record {
            case .credential(let user, let new): self = .credential(user: user, new.mechanism)
            case .removeCredential(let user, let old): self = .credential(user: user, old)
            case .acl(let binding), .removeAcl(let binding): self = .acl(binding)
            case .quota(let entity, let key, _): self = .quota(entity, key)
            case .bootstrapMark(let user, _): self = .bootstrapMark(user: user)
            }
        }
    }

    /// When a change was acknowledged: in virtual time, and as the length of the history.
    struct ClockReading {
        let time: Int64
        let event: Int
    }

    private struct Change {
        let key: Key
        /// `nil` for a removal.
        let value: SecurityRecord?
        var acknowledged: ClockReading?
    }

    private var changes: [Change] = []
    /// In the order of their first changes.
    private var keys: [Key] = []
    /// Ascending indexes of `changes`.
    private var acknowledged: [Key: [Int]] = [:]
    private var unacknowledged: [Key: [Int]] = [:]

    /// The position after all changes.
    var end: Int { changes.count }

    /// Notes a change before it is sent.
    mutating func propose(_ record: SecurityRecord) {
        let key = Key(record)
        if unacknowledged[key] == nil { keys.append(key) }
        unacknowledged[key, default: []].append(end)
        switch record {
        case .removeCredential, .removeAcl, .quota(_, _, nil):
            changes.append(Change(key: key, value: nil))
        case .credential, .acl, .quota, .bootstrapMark:
            changes.append(Change(key: key, value: record))
        }
    }

    /// The change that was proposed last has succeeded.
    mutating func acknowledge(at moment: ClockReading) {
        let key = changes[end - 1].key
        changes[end - 1].acknowledged = moment
        unacknowledged[key]?.removeLast()
        acknowledged[key, default: []].append(end - 1)
    }

    /// The position after the last change whose acknowledgement matches.
    func position(acknowledged matches: (ClockReading) -> Bool) -> Int {
        changes.lastIndex { $0.acknowledged.map(matches) ?? false }.map { $0 + 1 } ?? 0
    }

    /// The value of the last acknowledged change.
    func latest(_ key: Key) -> SecurityRecord? { value(of: key, at: end) }

    /// The last credentials that were proposed for a user, newest first.
    func recentCredentials(of user: String, count: Int) -> [ScramCredential] {
        var found: [ScramCredential] = []
        for change in changes.reversed() where found.count < count {
            if case .credential(user, let credential)? = change.value { found.append(credential) }
        }
        return found
    }

    // MARK: States

    /// The first position from `floor` on at which a node can hold exactly these records.
    func position(of records: [SecurityRecord], from floor: Int) -> Int? {
        let held = Self.byKey(records)
        guard held.keys.allSatisfy({ unacknowledged[$0] != nil }) else { return nil }
        return (floor...end).first { position in
            keys.allSatisfy { isPossible(held[$0], of: $0, at: position) }
        }
    }

    /// How the records differ from what must be in force at a position.
    func differences(of records: [SecurityRecord], at position: Int) -> String {
        let held = Self.byKey(records)
        let unknown = records.filter { unacknowledged[Key($0)] == nil }
        let wrong = keys.filter { !isPossible(held[$0], of: $0, at: position) }
        let lines =
            unknown.map { "nobody proposed \($0)" }
            + wrong.map { "\($0) is \(held[$0] == nil ? "missing" : "outdated")" }
        return lines.prefix(3).joined(separator: "; ")
    }

    private static func byKey(_ records: [SecurityRecord]) -> [Key: SecurityRecord] {
        Dictionary(uniqueKeysWithValues: records.map { (Key($0), $0) })
    }

    private func value(of key: Key, at position: Int) -> SecurityRecord? {
        acknowledged[key]?.last { $0 < position }.flatMap { changes[$0].value }
    }

    private func isPossible(_ held: SecurityRecord?, of key: Key, at position: Int) -> Bool {
        held == value(of: key, at: position)
            || unacknowledged[key, default: []].contains {
                $0 <= position && changes[$0].value == held
            }
    }

    // MARK: Responses

    /// Every value that a key can have on a node whose position is at least `floor`.
    func values(of key: Key, from floor: Int) -> [SecurityRecord?] {
        let later = acknowledged[key, default: []].reversed().prefix { $0 >= floor }
        let indexes = Array(later) + unacknowledged[key, default: []]
        return [value(of: key, at: floor)] + indexes.map { changes[$0].value }
    }

    /// Whether such a node can allow an operation on a topic, and whether it can refuse it.
    ///
    /// It does not use the nodes' authorizer, which it is there to check.
    func outcomes(
        of operation: AclOperation,
        by user: String,
        in groups: [String],
        onTopic topic: String,
        from floor: Int
    ) -> (mayAllow: Bool, mayRefuse: Bool) {
        let ofGroups = groups.isEmpty ? [] : groups + [AclBinding.wildcard]
        let principals = [Principal(user: user)] + ofGroups.map(Principal.init(group:))
        var possible: Set<AclBinding.Permission> = []
        var certain: Set<AclBinding.Permission> = []
        for case .acl(let acl) in keys where Self.matches(acl, operation, principals, topic) {
            let values = values(of: .acl(acl), from: floor)
            if values.contains(where: { $0 != nil }) { possible.insert(acl.permission) }
            if values.allSatisfy({ $0 != nil }) { certain.insert(acl.permission) }
        }
        return (
            mayAllow: possible.contains(.allow) && !certain.contains(.deny),
            mayRefuse: possible.contains(.deny) || !certain.contains(.allow)
        )
    }

    /// For the administrator's ACLs: of topics, for one user or for groups, from any host.
    private static func matches(
        _ acl: AclBinding,
        _ operation: AclOperation,
        _ principals: [Principal],
        _ topic: String
    ) -> Bool {
        let isImplied = operation == .describe && acl.permission == .allow
        guard principals.contains(acl.principal),
            acl.operation == operation || acl.operation == .all || isImplied
        else { return false }
        return acl.pattern == .prefixed
            ? topic.hasPrefix(acl.resourceName)
            : [topic, AclBinding.wildcard].contains(acl.resourceName)
    }
}
