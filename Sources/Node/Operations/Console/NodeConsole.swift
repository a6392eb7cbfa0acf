import Admin
import Authentication
import ControlPlane
import Cryptography
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Registry
import Security
import Synchronization

/// Serves the console's API from a node; each request sees the whole cluster.
package final class NodeConsole: ConsoleBackend {
    package struct Options: Sendable {
        let writers: ConsoleWriters
        /// For the salts of passwords.
        let random: SecureRandom

        package init(writers: ConsoleWriters, random: SecureRandom) {
            self.writers = writers
            self.random = random
        }
    }

    /// The limit on concurrent scans, each of which holds records that no memory budget counts.
    static let maxScans = 4

    private let sources: ConsoleSources
    private let options: Options
    private let worker: Worker
    private let scans = Atomic(0)

    package init(_ sources: ConsoleSources, _ options: Options, worker: Worker) {
        self.options = options
        self.sources = sources
        self.worker = worker
    }

    package var clusterID: String { sources.metadata.clusterID }
    package var nodeID: Int32 { sources.metadata.nodeID.rawValue }

    package func rights(of caller: ConsoleCaller) -> ConsoleRights {
        let client = ConsoleContext(sources, options, caller: caller, worker: worker)
        let access = client.access(.metadata)
        var rights = ConsoleRights()
        rights.describeCluster = access.allows(.describe, on: .cluster)
        rights.readRecords = client.mayTouchData && access.allows(.read, onAny: .topic)
        rights.resetOffsets =
            client.mayResetConsumerGroups && rights.readRecords
            && access.allows(.read, onAny: .group)
        rights.describeTransactions =
            client.maySendRequests && access.allows(.describe, onAny: .transactionalID)
        rights.describeSecurity = client.maySendRequests && rights.describeCluster
        rights.describeConfiguration =
            client.maySendRequests && access.allows(.describeConfigs, on: .cluster)
        rights.describeSchemas = client.mayTouchData && sources.registry.isEnabled
        rights.readOnlyReason = client.readOnlyReason
        guard rights.readOnlyReason == nil else { return rights }
        rights.createTopics =
            access.allows(.create, on: .cluster) || access.allows(.create, onAny: .topic)
        rights.alterSecurity = access.allows(.alter, on: .cluster)
        rights.alterQuotas = access.allows(.alterConfigs, on: .cluster)
        rights.pauseBalancer = rights.alterQuotas
        rights.registerSchemas = rights.describeSchemas && access.allows(.write, onAny: .topic)
        return rights
    }

    package func respond(
        to operation: ConsoleOperation,
        _ parameters: ConsoleParameters,
        from caller: ConsoleCaller
    ) async throws(ConsoleError) -> JSONValue {
        let client = ConsoleContext(sources, options, caller: caller, worker: worker)
        let topics = TopicPages(client: client)
        func run(_ change: (some ConsoleChange).Type) async throws(ConsoleError) -> JSONValue {
            try await change.run(operation, parameters, client: client)
        }
        func scan(
            _ read: () async throws(ConsoleError) -> JSONValue
        ) async throws(ConsoleError) -> JSONValue {
            defer { scans.subtract(1, ordering: .relaxed) }
            guard scans.add(1, ordering: .relaxed).newValue <= Self.maxScans else {
                throw ConsoleError(503, "\(Self.maxScans) scans of records are running; retry")
            }
            return try await read()
        }
        func undo(_ route: UndoRoute) async throws(ConsoleError) -> JSONValue {
            let request = "\(route == .list ? "GET" : "POST") /api/v1/\(route.rawValue)"
            let caller = UndoCaller(caller, request: request, readOnlyReason: client.readOnlyReason)
            return try await sources.undo.respond(to: route, parameters, from: caller)
        }
        func table(_ route: TableRoute) async throws(ConsoleError) -> JSONValue {
            let request = "\(route == .delete ? "POST" : "GET") /api/v1/\(route.rawValue)"
            let caller = UndoCaller(caller, request: request, readOnlyReason: client.readOnlyReason)
            return try await sources.tables.respond(to: route, parameters, from: caller)
        }
        func report(_ report: ClusterReport) async throws(ConsoleError) -> JSONValue {
            try client.require(.describe, on: .cluster, for: .describeCluster)
            return try await sources.report(report, parameters, for: caller)
        }
        switch operation {
        case .acts: return try await undo(.list)
        case .undo: return try await undo(.restore)
        case .purge: return try await undo(.purge)
        case .tables: return try await table(.list)
        case .table: return try await table(.details)
        case .deleteTable: return try await table(.delete)
        case .createTopic: return try await run(TopicCreation.self)
        case .configureTopic: return try await run(TopicReconfiguration.self)
        case .addPartitions: return try await run(PartitionAddition.self)
        case .deleteTopic: return try await run(TopicDeletion.self)
        case .deleteRecords: return try await run(TopicTruncation.self)
        case .reassign: return try await run(TopicReassignment.self)
        case .pauseBalancer: return try await run(BalancerPause.self)
        case .produce where parameters.has("source_offset"):
            return try await scan { () throws(ConsoleError) in try await run(RecordProduction.self)
            }
        case .produce: return try await run(RecordProduction.self)
        case .deleteGroup: return try await run(GroupDeletion.self)
        case .setPassword: return try await run(PasswordChange.self)
        case .deleteUser: return try await run(UserDeletion.self)
        case .expireToken: return try await run(TokenExpiry.self)
        case .createAcl: return try await run(AclCreation.self)
        case .deleteAcl: return try await run(AclDeletion.self)
        case .setQuota: return try await run(QuotaChange.self)
        case .registerSchema: return try await run(SubjectRegistration.self)
        case .configureSubject: return try await run(CompatibilityChange.self)
        case .deleteSubject: return try await run(SubjectDeletion.self)
        case .node: return try await ConfigurationPages(client: client).node(parameters)
        case .quotas:
            return try await ConfigurationPages(client: client).quotas(ConsolePage(parameters))
        case .subjects: return try await SchemaPages(client: client).list(parameters)
        case .subject: return try await SchemaPages(client: client).details(parameters)
        case .overview: return try await ClusterPages(client: client).overview()
        case .nodes: return try await ClusterPages(client: client).nodes()
        case .recoveryPoints: return try await ClusterPages(client: client).recoveryPoints()
        case .balancer: return try await ClusterPages(client: client).balancer()
        case .links: return try await ClusterPages(client: client).links()
        case .topics: return try await topics.list(parameters)
        case .topic: return try await topics.details(of: parameters.text("topic"))
        case .tiering: return try await topics.tiering(ConsolePage(parameters))
        case .groups: return try await GroupPages(client: client).list(parameters)
        case .group: return try await GroupPages(client: client).details(of: parameters.text("id"))
        case .reset: return try await run(OffsetReset.self)
        case .transactions:
            return try await TransactionPage(client: client).list(ConsolePage(parameters))
        case .clients: return try await ClientPages(client: client).list(ConsolePage(parameters))
        case .client:
            return try await ClientPages(client: client).details(of: parameters.text("id"))
        case .connections: return try await report(.connections)
        case .usage: return try await report(.usage)
        case .users: return try await SecurityPages(client: client).users(ConsolePage(parameters))
        case .acls: return try await SecurityPages(client: client).acls(ConsolePage(parameters))
        case .tokens: return try await TokenPage(client: client).list(ConsolePage(parameters))
        case .configureGroup: return try await run(GroupReconfiguration.self)
        case .groupConfiguration:
            return try await ConfigurationPages(client: client).shareGroup(parameters)
        case .records:
            return try await scan { () throws(ConsoleError) in
                try await RecordsPage(parameters, client: client).read()
            }
        case .waitingJobs:
            return try await scan { () throws(ConsoleError) in
                try await WaitingJobsPage(client: client).list(parameters)
            }
        case .deadLetters:
            return try await scan { () throws(ConsoleError) in
                try await DeadLettersPage(client: client).list(parameters)
            }
        case .requeue:
            return try await scan { () throws(ConsoleError) in try await run(LetterRequeue.self) }
        }
    }
}
