import NodeCore

/// A limit at which a whole node or cluster begins to refuse; the raw value is its metrics' label.
///
/// Each has a row in docs/reference/limits.md.
enum Limit: String, CaseIterable {
    case connections
    case memoryBytes = "memory_bytes"
    case walBytes = "wal_bytes"
    case quarantineBytes = "quarantine_bytes"
    case shareSessions = "share_sessions"
    case shareSessionBytes = "share_session_bytes"
    case groups
    case memberMetadataBytes = "member_metadata_bytes"
    case transactionalIDs = "transactional_ids"
    case openTransactions = "open_transactions"
    case schemaContexts = "schema_contexts"
    case partitions
    case groupConfigurations = "group_configurations"
    case securityRecords = "security_records"
    case securityBytes = "security_bytes"
    case quotaEntities = "quota_entities"
    case delegationTokens = "delegation_tokens"
    case links
    case tables
    case metricsSubscriptions = "metrics_subscriptions"
    case purges
    case schemaBytes = "schema_bytes"
    case producersMemory = "producers_memory"
    case abortedTransactionsMemory = "aborted_transactions_memory"
    case groupsMemory = "groups_memory"
    case groupMembersMemory = "group_members_memory"
    case transactionalIDsMemory = "transactional_ids_memory"
    case shareDeliveryMemory = "share_delivery_memory"

    typealias Usage = (used: Int, max: Int)

    /// The health's warning, once more than three quarters are used.
    func warning(at usage: Usage) -> NodeCondition? {
        guard let (unit, remedy) = wording, Double(usage.used) > 0.75 * Double(usage.max) else {
            return nil
        }
        return NodeCondition(
            severity: .warning,
            kind: "near_limit",
            message: "\(usage.used) of at most \(usage.max) \(unit) are in use; \(remedy)"
        )
    }

    /// `nil` where the health warns with `state_memory` or `schema_registry_full`.
    private var wording: (unit: String, remedy: String)? {
        switch self {
        case .connections:
            (
                "client connections",
                "find their owner with `chronik cluster connections`, or raise max.connections"
                    + " and the limit on open files"
            )
        case .memoryBytes:
            (
                "bytes for requests, responses and unwritten batches",
                "check the disk's speed, or raise memory.bytes"
            )
        case .walBytes:
            ("bytes of the write-ahead log", "check the disk's speed, or raise wal.total.bytes")
        case .quarantineBytes: ("bytes of the quarantine", "delete its old entries")
        case .shareSessions:
            ("share sessions", "close consumers, or raise group.share.max.share.sessions")
        case .shareSessionBytes:
            ("bytes for share sessions", "close consumers, or raise memory.bytes")
        case .groups:
            (
                "groups of a partition of __consumer_offsets",
                "delete unused groups, or lower offsets.retention.minutes"
            )
        case .memberMetadataBytes:
            (
                "bytes for the members of a partition of __consumer_offsets",
                "close consumers, or subscribe to fewer topics"
            )
        case .transactionalIDs:
            ("ids of a partition of __transaction_state", "reuse ids, or raise transaction.max.ids")
        case .openTransactions:
            (
                "open transactions of a partition of __transaction_state",
                "commit sooner, or raise transaction.max.open"
            )
        case .schemaContexts: ("contexts of the schema registry", "delete unused contexts")
        case .partitions: ("partitions of the cluster", "delete unused topics")
        case .groupConfigurations: ("group configurations", "delete those of unused groups")
        case .securityRecords:
            ("credentials, ACLs and quota values", "remove some, or use prefixed ACLs")
        case .securityBytes:
            ("bytes for credentials, ACLs and quotas", "remove some, or use prefixed ACLs")
        case .quotaEntities: ("entities with a quota", "remove some, or use a default quota")
        case .delegationTokens:
            ("delegation tokens", "expire some, or lower delegation.token.expiry.time.ms")
        case .links: ("links", "delete unused links")
        case .tables: ("tables", "delete unused tables, and purge those acts")
        case .metricsSubscriptions: ("subscriptions to client metrics", "delete or merge some")
        case .purges: ("concurrent purges", "see what they wait for with `chronik undo list`")
        case .schemaBytes, .producersMemory, .abortedTransactionsMemory, .groupsMemory,
            .groupMembersMemory, .transactionalIDsMemory, .shareDeliveryMemory:
            nil
        }
    }
}
