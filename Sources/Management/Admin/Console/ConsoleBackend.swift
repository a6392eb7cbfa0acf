import Platform
import Security

/// The node behind the console's routes; the methods are called on an event loop.
package protocol ConsoleBackend: Sendable {
    var clusterID: String { get }
    var nodeID: Int32 { get }

    /// Callable on any thread.
    func rights(of caller: ConsoleCaller) -> ConsoleRights
    func respond(
        to operation: ConsoleOperation,
        _ parameters: ConsoleParameters,
        from caller: ConsoleCaller
    ) async throws(ConsoleError) -> JSONValue
}

/// A caller of the console.
package struct ConsoleCaller: Sendable {
    package enum Kind: String, Sendable { case user, token, anonymous }

    package let kind: Kind
    package let identity: ClientIdentity
    /// Whether a password alone has logged the caller in, which no Kafka listener may accept.
    package let hasOnlyPassword: Bool
    /// The same caller on the routes under `/admin`.
    let admin: AdminCaller

    init(_ caller: PortCaller, _ access: any AdminAccess) {
        (kind, hasOnlyPassword) =
            switch caller.login {
            case .anonymous: (.anonymous, false)
            case .adminToken: (.token, false)
            case .password(_, let hasCertificate): (.user, !hasCertificate)
            case .application: (.user, false)
            }
        identity = caller.identity
        admin = AdminCaller(caller, access)
    }

    /// A caller of a route under `/admin` that the console has too.
    init(_ admin: AdminCaller) {
        let isAnonymous = admin.identity.principal == .anonymous
        kind = admin.acls == nil ? .token : isAnonymous ? .anonymous : .user
        identity = admin.identity
        // Such a route changes nothing through the console.
        hasOnlyPassword = true
        self.admin = admin
    }

    package func mayDescribe(topic: String) -> Bool { admin.mayDescribe(topic: topic) }

    /// The health as `/admin/cluster/health` shows it to this caller.
    package func json(of health: ClusterHealth) -> JSONValue {
        health.json(for: admin)
    }
}

/// The pages that a caller can use; the ACLs on single topics and groups apply as well.
package struct ConsoleRights: Sendable {
    package var describeCluster = false
    package var readRecords = false
    package var resetOffsets = false
    package var describeTransactions = false
    package var describeSecurity = false
    /// Covers the configuration of the nodes, and the quotas.
    package var describeConfiguration = false
    package var describeSchemas = false
    package var createTopics = false
    package var alterSecurity = false
    package var alterQuotas = false
    package var pauseBalancer = false
    package var registerSchemas = false
    /// Why the caller may change nothing here, whatever its ACLs.
    package var readOnlyReason: String?

    package init() {}

    var json: JSONValue {
        .object([
            "describe_cluster": .bool(describeCluster), "read_records": .bool(readRecords),
            "reset_offsets": .bool(resetOffsets),
            "describe_transactions": .bool(describeTransactions),
            "describe_security": .bool(describeSecurity),
            "describe_configuration": .bool(describeConfiguration),
            "describe_schemas": .bool(describeSchemas), "create_topics": .bool(createTopics),
            "alter_security": .bool(alterSecurity), "alter_quotas": .bool(alterQuotas),
            "register_schemas": .bool(registerSchemas), "pause_balancer": .bool(pauseBalancer),
        ])
    }
}

/// An HTTP status, and a message that names the remedy.
package struct ConsoleError: Error, Equatable {
    package let status: Int
    package let message: String
    /// `nil` for the status's code.
    private let code: AdminErrorCode?

    package init(_ status: Int, _ message: String, code: AdminErrorCode? = nil) {
        self.status = status
        self.message = message
        self.code = code
    }

    var response: AdminResponse { .error(status, message, code: code) }
}

/// The routes under `/api/v1` that the node serves, as `console/openapi.json` describes them.
package enum ConsoleOperation: String, CaseIterable, Sendable {
    case overview, nodes, topics
    case topic = "topics/{topic}"
    case records = "topics/{topic}/records"
    case groups, group
    case groupConfiguration = "group/configuration"
    case waitingJobs = "group/waiting"
    case deadLetters = "group/dead-letters"
    case reset = "group/reset"
    case configureGroup = "group/configure"
    case requeue = "group/requeue"
    case transactions, tiering, links
    case recoveryPoints = "recovery-points"
    case users, acls, tokens
    case clients, client, connections, usage, balancer
    case pauseBalancer = "balancer/pause"
    case node, quotas, subjects, subject
    case createTopic = "topic/create"
    case configureTopic = "topic/configure"
    case addPartitions = "topic/add-partitions"
    case deleteTopic = "topic/delete"
    case deleteRecords = "topic/delete-records"
    case reassign = "topic/reassign"
    case produce = "topic/produce"
    case deleteGroup = "group/delete"
    case setPassword = "user/set-password"
    case deleteUser = "user/delete"
    case expireToken = "token/expire"
    case createAcl = "acl/create"
    case deleteAcl = "acl/delete"
    case setQuota = "quota/set"
    case registerSchema = "subject/register"
    case configureSubject = "subject/configure"
    case deleteSubject = "subject/delete"
    case tables, table
    case deleteTable = "table/delete"
    case acts = "undo"
    case undo = "undo/restore"
    case purge = "undo/purge"

    /// The size limit of a body that holds a record, a schema, or the names or offsets in a plan.
    package static let maxDocumentBytes = 1 << 20

    /// `nil` where the admin port's own limit holds.
    package static func maxBodyBytes(of path: String) -> Int? {
        let hasDocument = [Self.produce, .registerSchema, .deleteRecords].contains {
            path == "/api/v1/\($0.rawValue)"
        }
        // A login may carry a provider's token or code.
        if path == "/api/v1/session" { return 32 << 10 }
        return hasDocument || path == UndoRoute.forecast.adminPath ? maxDocumentBytes : nil
    }

    var mayTakeLong: Bool {
        [
            .recoveryPoints, .acts, .undo, .purge, .requeue, .reassign, .deleteRecords, .tables,
            .table, .deleteTable,
        ].contains(self)
    }

    var method: String { parameterNames.contains("dry_run") ? "POST" : "GET" }

    /// The names allowed in the query, or in the body of a POST.
    var parameterNames: [String] {
        let page = ["search", "skip", "limit"]
        let change = ["dry_run", "plan_id"]
        return switch self {
        case .acts: UndoRoute.list.parameterNames
        case .undo: UndoRoute.restore.parameterNames
        case .purge: UndoRoute.purge.parameterNames
        case .tables: TableRoute.list.parameterNames
        case .table: TableRoute.details.parameterNames
        case .deleteTable: TableRoute.delete.parameterNames
        case .node: ["id"]
        case .quotas: page
        case .subjects: page + ["deleted"]
        case .subject: ["name", "version", "against"]
        case .createTopic: change + ["topic", "partitions", "replication_factor", "configuration"]
        case .configureTopic: change + ["topic", "configuration"]
        case .addPartitions: change + ["topic", "partitions"]
        case .deleteTopic: change + ["topic"]
        case .deleteRecords: change + ["topic", "partitions", "before", "offset", "time_ms"]
        case .reassign: change + ["topic", "partitions", "replication_factor", "nodes"]
        case .pauseBalancer: change + ["paused"]
        case .produce:
            change + [
                "topic", "partition", "headers", "key", "key_format", "key_subject", "key_message",
                "value", "value_format", "value_subject", "value_message", "source_partition",
                "source_offset",
            ]
        case .deleteGroup: change + ["group"]
        case .setPassword: change + ["user", "password"]
        case .deleteUser: change + ["user"]
        case .expireToken: change + ["id"]
        case .createAcl, .deleteAcl:
            change + [
                "principal", "host", "permission", "operation", "resource_type", "pattern_type",
                "resource_name",
            ]
        case .setQuota: change + ["entity", "key", "value"]
        case .registerSchema: change + ["subject", "type", "schema", "references"]
        case .configureSubject: change + ["subject", "level"]
        case .deleteSubject: change + ["subject", "version", "permanent"]
        case .overview, .nodes, .topic, .links, .recoveryPoints, .balancer: []
        case .topics: page + ["sort", "order", "internal"]
        case .groups: page + ["sort", "order"]
        case .transactions, .tiering, .users, .acls, .tokens: page
        case .group, .groupConfiguration: ["id"]
        case .waitingJobs: ["id", "topic", "partition", "limit"]
        case .deadLetters: ["id", "partition", "before", "limit"]
        case .configureGroup: change + ["group", "configuration"]
        case .requeue: change + ["group", "partition", "offset"]
        case .clients: page
        case .client: ["id"]
        case .connections: ClusterReport.connections.parameterNames
        case .usage: ClusterReport.usage.parameterNames
        case .reset: ["group", "topic", "partitions", "to", "offset", "time_ms", "dry_run"]
        case .records:
            [
                "partition", "from", "offset", "time_ms", "cursor", "filter", "limit", "max_bytes",
                "isolation", "before", "where", "key_decoder", "value_decoder",
            ]
        }
    }

    /// The operation at a path below `/api/v1/`, and the topic in that path.
    static func find(_ path: Substring) -> (operation: Self, topic: String?)? {
        var parts = path.split(separator: "/", omittingEmptySubsequences: false)
        var topic: String?
        if parts.count > 1, parts[0] == "topics", !parts[1].isEmpty {
            topic = String(parts[1])
            parts[1] = "{topic}"
        }
        return Self(rawValue: parts.joined(separator: "/")).map { ($0, topic) }
    }
}
