import Admin
import Arguments
import Bytes
import ClusterMetadata
import ControlPlane
import JSONParsing
import KafkaProtocol
import KafkaWire
import NodeCore
import Partitions
import Platform
import SchemaRegistry
import Schemas
import Security
import ServerDefaults

/// The client of a registry request.
package struct RegistryCaller: Sendable {
    let identity: ClientIdentity
    let holdsToken: Bool
    /// The topic for whose table the node itself asks.
    private(set) var tableOf: String?

    /// `holdsToken` marks the admin token's holder, who may read every schema and change none.
    package init(identity: ClientIdentity, holdsToken: Bool = false) {
        (self.identity, self.holdsToken) = (identity, holdsToken)
    }

    /// The writer of a topic's table.
    ///
    /// Under ACLs it reads only the topic's own subjects, since the table shows a schema's field names.
    package init(tableOf topic: String) {
        self.init(
            identity: ClientIdentity(principal: .anonymous, host: "", listener: ""),
            holdsToken: true
        )
        tableOf = topic
    }
}

/// A node's schema registry.
///
/// Any node decides a change on its own copy, and the leader of `_schemas` appends it only if the log
/// still ends where that copy does. Otherwise the node catches up and decides again. So changes are
/// made one at a time, each on the state that all earlier ones left.
///
/// A decision that needs parsing or comparing returns jobs, and is made again once they have run.
package actor RegistryService: LoopActor {
    private static let followInterval = Nanoseconds.seconds(1)
    /// Lets other nodes write: the leader's own changes would otherwise always come first.
    private static let yieldPause = Nanoseconds.milliseconds(10)
    private static let maxBatchBytes = 7 << 20
    /// After this long, a request begins no more jobs.
    private static let jobTimeout = Nanoseconds.seconds(20)

    /// A request's jobs so far.
    private struct Work {
        let findings = SchemaFindings()
        var deadline: MonotonicTime
    }

    private typealias Decided = (decision: RegistryDecision, position: SchemaLog.Position?)

    package nonisolated let loop: EventLoop
    private let owner: SchemasTopicOwner
    private let log: SchemaLog
    private let follower: RegistryFollower
    private let workers: SchemaWorkers
    private let monitor: RegistryMonitor
    private let audit: AuditLog
    private let clusterID: String
    private let repairLimiter: LogLimiter
    /// This node's changes, of which the first is being made.
    private var writers: [Signal] = []
    private var isStopped = false

    package nonisolated var contextUsage: (used: Int, max: Int) { monitor.statistics.contexts }
    package nonisolated var byteUsage: (used: Int, max: Int) {
        (monitor.statistics.bytes, monitor.memoryBytes)
    }

    package init(
        settings: BrokerSettings,
        clusterID: String,
        configuredNodes: Int,
        cluster: ClusterState,
        table: SchemaTable,
        audit: AuditLog,
        metrics: MetricsRegistry,
        makeWorker: @escaping @Sendable (_ name: String) -> Worker
    ) {
        let metadata = cluster.metadata
        let memoryBytes = (settings.stateBytes ?? settings.options.memoryBytes) / 4
        loop = metadata.loop
        (self.audit, self.clusterID) = (audit, clusterID)
        repairLimiter = LogLimiter(every: .seconds(600), clock: metadata.loop.clock)
        owner = SchemasTopicOwner(
            metadata: metadata,
            adopts: settings.schemaRegistryURL != nil,
            configuredNodes: configuredNodes
        )
        log = SchemaLog(shards: cluster.shards, in: cluster.localNode)
        monitor = RegistryMonitor(
            metrics: metrics,
            conditions: cluster.localNode.conditions,
            memoryBytes: memoryBytes
        )
        workers = SchemaWorkers(clock: metadata.loop.clock, make: makeWorker)
        follower = RegistryFollower(
            RegistryReplica(memoryBytes: memoryBytes, table: table),
            log: log,
            owner: owner,
            monitor: monitor,
            loop: metadata.loop,
            workers: workers
        )
        table.connect(follower)
    }

    /// Whether this node serves the registry, or another has made `_schemas` the registry's.
    package nonisolated var isEnabled: Bool {
        owner.adopts || owner.metadata.image.topic(SchemasTopic.name)?.holdsSchemas == true
    }

    /// Whether `_schemas` is a link's copy, which may lack the newest schemas.
    package nonisolated var isMirrored: Bool {
        let image = owner.metadata.image
        return image.topic(SchemasTopic.name).flatMap { image.links.mirror(of: $0.id) }?.isReadOnly
            ?? false
    }

    private nonisolated var losses: LogLosses {
        let image = owner.metadata.image
        #if CHRONIK_PLANT
        let events =
            PlantedMistake.inForce == .lostSchemaIDsReused ? [] : SchemasTopic.losses(in: image)
        #else
        let events = SchemasTopic.losses(in: image)
        #endif
        return LogLosses(
            incarnation: image.restore == nil ? 0 : image.bucketClaim?.incarnation ?? 0,
            events: events
        )
    }

    package func start(calls: NodeCallRouter) {
        calls.register(log)
        scheduleFollowing(after: 0)
    }

    package func stop() async {
        isStopped = true
        workers.stop()
        await follower.stop()
    }

    // MARK: In the background

    private func scheduleFollowing(after delay: Nanoseconds) {
        _ = loop.schedule(in: delay) { [weak self] in
            guard let self else { return }
            Task(executorPreference: loop) { await self.follow() }
        }
    }

    /// Deletions reach the table of validated topics this way.
    private func follow() async {
        guard !isStopped else { return }
        defer { scheduleFollowing(after: Self.followInterval) }
        let hadLog = await follower.position != nil
        guard isEnabled || hadLog, await follower.catchUp(confirms: false) == nil, !isMirrored
        else { return }
        let losses = losses
        guard monitor.statistics.needsRepair || losses != LogLosses() else { return }
        // The next round repeats a repair that is not committed.
        let repairs = try? await follower.withReplica {
            ($0.core.skip(after: losses).map { [$0] } ?? $0.core.repairs, $0.position)
        }
        guard let (records, position) = repairs, let position, !records.isEmpty else { return }
        do {
            let response = await log.append(try batch(of: records), at: position)
            if response.status == .refused, !response.error.isRetriable {
                reportFailedRepair(response.error.name)
            }
        } catch {
            reportFailedRepair(error.message)
        }
    }

    private func reportFailedRepair(_ reason: String) {
        repairLimiter.limited { _ in
            Logger("broker").warning(
                "the records that preserve deletions and used ids cannot be written to _schemas; retrying",
                ["error": reason]
            )
        }
    }

    // MARK: Requests

    /// A registered schema, to decode records with.
    package func schema(
        _ identifier: SchemaIdentifier,
        subject: String? = nil,
        as caller: RegistryCaller
    ) async throws(RegistryError) -> ResolvedSchema {
        var isCurrent = false
        func find() -> @Sendable (RegistryReplica) throws -> ResolvedSchema {
            let access = access(of: caller)
            return { [isCurrent] in
                try $0.core.schema(identifier, subject: subject, isCurrent: isCurrent, access)
            }
        }
        // This copy may be behind, so only an error after catching up counts.
        if let known = try? await complete(newWork(), prepare: find) { return known }
        if let failure = await follower.catchUp() { throw failure }
        isCurrent = true
        do {
            return try await complete(newWork(), prepare: find)
        } catch {
            auditRefusal(error, of: "GET /schemas", by: caller)
            throw error
        }
    }

    /// The schema of one of a subject's versions; `nil` selects the latest.
    package func schema(
        version: Int32?,
        of subject: String,
        as caller: RegistryCaller
    ) async throws(RegistryError) -> ResolvedSchema {
        let path = ["subjects", subject, "versions", version.map { "\($0)" } ?? "latest"]
        let id = try await respond(to: RegistryRequest("GET", path), as: caller)["id"]?.integerValue
        return try await schema(.id(Int32(clamping: id ?? -1)), subject: subject, as: caller)
    }

    /// Responds to a request of Confluent's API as the ACLs allow, and audits refusals and changes.
    package func respond(
        to request: RegistryRequest,
        as caller: RegistryCaller
    ) async throws(RegistryError) -> ExactJSON {
        do {
            let response = try await serve(request, caller)
            monitor.count(failedWith: nil)
            return response
        } catch {
            monitor.count(failedWith: error)
            auditRefusal(error, of: request.name, by: caller)
            guard caller.holdsToken, error.missing != nil else { throw error }
            throw RegistryError(.forbidden, "The admin token only reads schemas; log in as a user.")
        }
    }

    private func access(of caller: RegistryCaller) -> RegistryAccess {
        if let topic = caller.tableOf, owner.metadata.authorizer.enforcesAcls {
            return RegistryAccess {
                $0.operation == .describe && $0.type == .topic && $0.name == topic
            }
        }
        guard !caller.holdsToken else { return RegistryAccess { $0.operation == .describe } }
        let permissions = owner.metadata.authorizer.permissions(of: caller.identity)
        return RegistryAccess {
            permissions.operations(on: $0.type, String(wireBytes: $0.name.utf8)).contains(
                $0.operation
            )
        }
    }

    private func auditRefusal(_ error: RegistryError, of name: String, by caller: RegistryCaller) {
        guard let missing = error.missing, caller.tableOf == nil else { return }
        audit.refused(
            caller.identity,
            request: name,
            missing.operation,
            on: missing.type,
            missing.name
        )
    }

    private func newWork() -> Work { Work(deadline: loop.clock.monotonic + Self.jobTimeout) }

    /// Decides until no more jobs are needed; `willRun` is called before each job.
    ///
    /// `prepare` is called before each decision, since ACLs and links may change during a job.
    private func complete<Value: Sendable>(
        _ work: Work,
        willRun: (SchemaJob.Kind) -> Void = { _ in },
        prepare: () -> @Sendable (RegistryReplica) throws -> Value
    ) async throws(RegistryError) -> Value {
        while true {
            let body = prepare()
            let step = try await follower.withReplica { replica in
                try replica.core.attempt(knowing: work.findings) { try body(replica) }
            }
            switch step {
            case .done(let value): return value
            case .needs(let jobs):
                for job in jobs {
                    willRun(job.kind)
                    try await workers.run(job, beginningBy: work.deadline)
                }
            }
        }
    }

    private func decide(
        _ request: RegistryRequest,
        _ caller: RegistryCaller,
        _ work: Work,
        willRun: (SchemaJob.Kind) -> Void = { _ in }
    ) async throws(RegistryError) -> Decided {
        try await complete(work, willRun: willRun) {
            let (access, isMirrored) = (access(of: caller), isMirrored)
            // Read after `isMirrored`: an image that makes the log writable also has its failover.
            let losses = request.method == "POST" ? losses : LogLosses()
            let allowsLevel4 = owner.metadata.image.featureLevel >= .level4
            return {
                let decision = try $0.core.decide(
                    request,
                    access,
                    isMirrored: isMirrored,
                    allowsLevel4: allowsLevel4,
                    losses: losses
                )
                return (decision, $0.position)
            }
        }
    }

    private func serve(
        _ request: RegistryRequest,
        _ caller: RegistryCaller
    ) async throws(RegistryError) -> ExactJSON {
        var work = newWork()
        // This copy may be behind, so only an error after catching up counts.
        if request.asksForID, let known = try? await decide(request, caller, work),
            !known.decision.needsCurrentState
        {
            return known.decision.response
        }
        try request.checkRoute()
        if let failure = await follower.catchUp() { throw failure }
        work.deadline = loop.clock.monotonic + Self.jobTimeout
        let first = try await decide(request, caller, work).decision
        guard !first.records.isEmpty else { return first.response }
        work.deadline = loop.clock.monotonic + 2 * RegistryFollower.timeout
        return try await change(request, caller, work)
    }

    private func takeTurn() async -> Signal {
        let turn = Signal()
        writers.append(turn)
        if writers.count > 1 { await turn.wait() }
        return turn
    }

    private func end(_ turn: inout Signal?) {
        guard let ended = turn.take() else { return }
        precondition(
            writers.first === ended,
            "a registry change ended out of order; \(writers.count) are queued"
        )
        writers.removeFirst()
        writers.first?.fire()
    }

    private func change(
        _ request: RegistryRequest,
        _ caller: RegistryCaller,
        _ work: Work
    ) async throws(RegistryError) -> ExactJSON {
        // Set once an append may have been committed.
        var uncertain: RegistryDecision?
        var cause = "other changes come first"
        // Turns only save repeated decisions: the position keeps an append safe without one.
        var turn: Signal?
        defer { end(&turn) }
        while !isStopped, loop.clock.monotonic < work.deadline {
            guard turn != nil else {
                turn = await takeTurn()
                continue
            }
            let decision: RegistryDecision
            let position: SchemaLog.Position?
            do throws(RegistryError) {
                if let failure = await follower.catchUp() { throw failure }
                (decision, position) = try await decide(request, caller, work) { kind in
                    if kind == .smallComparison { CoverageMark.schemaComparedAgain.hit() }
                    if kind.isLarge { end(&turn) }
                }
            } catch {
                // The error may be the effect of the earlier attempt, as for a deletion.
                guard uncertain != nil else { throw error }
                cause = error.message
                break
            }
            guard !decision.records.isEmpty else {
                if let uncertain { auditChange(uncertain, request, caller, "done") }
                return decision.response
            }
            if let uncertain, !decision.mayRepeat(uncertain, of: request) { break }
            guard let position else {
                try await owner.create()
                continue
            }
            let response = await log.append(try batch(of: decision.records), at: position)
            switch response.status {
            case .done, .doneBeforeOthers:
                auditChange(decision, request, caller, "done")
                monitor.changes.increment()
                // Reads catch up by themselves, except for ids that a deletion or an alias changes.
                if request.method != "POST" { _ = await follower.catchUp(confirms: false) }
                if response.status == .doneBeforeOthers {
                    await loop.sleep(for: Self.yieldPause)
                }
                return decision.response
            case .unknown:
                uncertain = decision
                cause = response.error.name
            case .refused: cause = response.error.name
            case .mismatch:
                await loop.sleep(for: Self.yieldPause / 5)
                continue
            }
            await loop.sleep(for: RegistryFollower.pause)
        }
        if let uncertain { auditChange(uncertain, request, caller, "outcome unknown") }
        let outcome = uncertain == nil ? "was not made" : "may have been made"
        throw RegistryError(.timeout, "The change \(outcome) (\(cause)); check, and retry.")
    }

    private func auditChange(
        _ decision: RegistryDecision,
        _ request: RegistryRequest,
        _ caller: RegistryCaller,
        _ outcome: String
    ) {
        let details = [outcome] + decision.auditDetails(of: request)
        audit.changed(
            caller.identity,
            request: request.name,
            resource: decision.subject.map { "subject:\($0)" } ?? "schema-registry",
            detail: details.joined(separator: " ")
        )
    }

    /// One batch, so that a change is committed whole or not at all.
    private func batch(of records: [RegistryRecord]) throws(RegistryError) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: loop.clock.wall.rawValue)
        for record in records {
            builder.append(key: ByteSlice(record.key), value: record.value.map { ByteSlice($0) })
        }
        guard builder.byteCount <= Self.maxBatchBytes else {
            throw RegistryError(
                .notPermitted,
                "The change has more than \(Self.maxBatchBytes) bytes."
            )
        }
        return builder.finish()
    }
}

extension RegistryService: RegistryBackend {
    package func respond(
        to request: AdminRequest,
        from client: ClientIdentity,
        holdsToken: Bool
    ) async -> @Sendable () -> AdminResponse {
        var asked = RegistryRequest(
            request.method,
            request.segments,
            parameters: request.query.map { ($0.name, $0.value) },
            body: request.body
        )
        asked.server = (clusterID, Program.release)
        do {
            let caller = RegistryCaller(identity: client, holdsToken: holdsToken)
            let json = try await respond(to: asked, as: caller)
            if asked.hasEmptyResponse { return { RegistryRoutes.response(204, json: "") } }
            let text = asked.asksForText ? json.stringValue : nil
            return { RegistryRoutes.response(200, json: text ?? json.text) }
        } catch {
            return { RegistryRoutes.response(error.status, json: error.json.text) }
        }
    }
}
