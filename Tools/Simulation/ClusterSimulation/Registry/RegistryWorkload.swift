import Broker
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Platform
import SchemaRegistry
import Simulator

/// Registers, looks up and deletes schemas on all nodes at the same instant, round after round.
///
/// A permanent deletion frees a version's number. So only subjects that get a single registration are
/// deleted permanently, and no number is ever given out twice.
///
/// A contested subject has one version, and then gets schemas on all nodes at once that agree with that
/// version but not all with each other.
final class RegistryWorkload: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private typealias Entry = SchemaLedger.Entry

    private struct Call {
        let node: SimulatedNode
        let incarnation: Int
        let began: Int64
    }

    private static let sharedSubjects = ["s0", "s1", "s2"]
    private static let contexts = [QualifiedSubject.defaultContext, ".a", ".b"]
    /// Fewer than one response can list.
    private static let maxVersions = 900
    /// The limit of pending calls per node and second; a paused node must keep getting requests.
    private static let maxCallsPerNode = 4

    private let client: SimulatedClient
    private let pace: Int64
    private var ledger = SchemaLedger()
    private var calls: [Int: Call] = [:]
    private var lastCall = 0
    private var lastSchema = 0
    /// An upper bound on the number of versions.
    private var versionCount = 0
    private var registered: [Entry] = []
    /// Acknowledged versions with the deletion that each may get next.
    private var deletable: [(entry: Entry, next: SchemaLedger.State)] = []
    /// Subjects whose contest may begin.
    private var contested: [String] = []
    private var hasRun = false
    /// Why the registry has not converged.
    var lastFailure = "no request to the registry got a response"

    var world: ClusterWorld { client.world }

    /// `nil` in a run without the registry.
    init?(in world: ClusterWorld) {
        guard world.shape.hasRegistry else { return nil }
        client = SimulatedClient("registry", in: world)
        pace = .milliseconds([100, 200, 500][client.generator.below(3)])
    }

    func restore(from point: WrittenPoint, of old: RegistryWorkload) {
        ledger = old.ledger.restored(requestedAt: point.requestedAt)
        versionCount = old.versionCount
    }

    /// Goes on with the registry of a link's source; a failover may lose versions, but frees no id.
    func takeOver(from old: RegistryWorkload, isPlanned: Bool) {
        ledger = old.ledger.restored(requestedAt: isPlanned ? .max : .min)
        versionCount = old.versionCount
    }

    func record(_ change: (inout SchemaLedger) -> Void) {
        guard !world.isOver else { return }
        change(&ledger)
        for found in ledger.takeViolations() { world.report(found.rule, found.what) }
    }

    var hasEnded: Bool { hasRun && pendingCalls.isEmpty }

    private var pendingCalls: [Call] {
        calls.values.filter { $0.node.incarnation == $0.incarnation }
    }

    private var now: Int64 { world.simulation.clock.monotonicNanoseconds }

    private func recentCalls(to node: SimulatedNode) -> Int {
        pendingCalls.count { $0.node === node && now < $0.began + .seconds(1) }
    }

    func run() async {
        if client.generator.chance(1, in: 2) {
            Task(executorPreference: client.loop) { await self.speedUpCleaning() }
        }
        while !world.areProducersEnding && !world.isOver {
            // Producers that start together register the same schema.
            let common = client.generator.chance(1, in: 6) ? newSchema() : nil
            if let subject = contested.popLast() { contest(subject) }
            for node in world.nodes {
                for _ in 0...client.generator.below(2)
                where recentCalls(to: node) < Self.maxCallsPerNode {
                    act(on: node, common)
                }
            }
            await client.rest(upTo: pace)
        }
        hasRun = true
    }

    /// A node that restarts then reads a compacted log.
    private func speedUpCleaning() async {
        let configs = [("segment.ms", "500"), ("min.cleanable.dirty.ratio", "0.01")]
        let admin = Operator(in: world)
        while !hasRun && !world.isOver {
            await client.rest(upTo: .milliseconds(500))
            guard !registered.isEmpty else { continue }
            if await admin.configure(.topic, SchemasTopic.name, configs) { return }
        }
    }

    private func newSchema() -> String {
        lastSchema += 1
        return "f\(world.incarnation)_\(lastSchema)"
    }

    /// In any context that the node would accept.
    private func subject(_ name: String, on node: SimulatedNode) -> String {
        let hasContexts = node.isUp && node.image.featureLevel >= .level4
        let context = Self.contexts[client.generator.below(hasContexts ? Self.contexts.count : 1)]
        return QualifiedSubject(context: context, name: name).text
    }

    private func prepareContest(on node: SimulatedNode) {
        let schema = newSchema()
        let subject = subject("contested-\(schema)", on: node)
        call(node) { [self] in
            versionCount += 1
            if await $0.register(schema, in: subject) != nil { contested.append(subject) }
        }
    }

    private func contest(_ subject: String) {
        let fields = SchemaLedger.SharedField.allCases
        for node in world.nodes + world.nodes.prefix(1)
        where node.isUp
            && (node.image.featureLevel >= .level4 || QualifiedSubject(subject).isInDefaultContext)
        {
            let schema = "\(newSchema())_\(fields[client.generator.below(fields.count)])"
            let isLarge = client.generator.chance(1, in: 8)
            call(node) { [self] in
                versionCount += 1
                _ = await $0.register(schema, in: subject, isLarge: isLarge)
            }
        }
    }

    private func act(on node: SimulatedNode, _ common: String?) {
        let shared = Self.sharedSubjects[client.generator.below(Self.sharedSubjects.count)]
        switch client.generator.below(common == nil ? 20 : 8) {
        case 0 where versionCount < Self.maxVersions * 2 / 3: prepareContest(on: node)
        case 0..<8 where versionCount < Self.maxVersions * 2 / 3:
            register(common ?? newSchema(), in: subject(shared, on: node), on: node)
        case 0..<12 where versionCount < Self.maxVersions:
            let schema = newSchema()
            register(schema, in: subject("only-\(schema)", on: node), on: node)
        case 0..<15 where !deletable.isEmpty:
            // The newest has the highest id, which must outlive its deletion.
            let skipped = client.generator.below(
                client.generator.chance(1, in: 2) ? 1 : deletable.count
            )
            let (entry, state) = deletable.remove(at: deletable.count - 1 - skipped)
            delete(entry, as: state, on: node)
        case 0..<19 where !registered.isEmpty:
            // A stale copy lacks the newest.
            let choices = registered.suffix(client.generator.chance(2, in: 3) ? 2 : .max)
            let entry = choices[choices.startIndex + client.generator.below(choices.count)]
            let byID = client.generator.chance(1, in: 2)
            call(node) {
                if byID { await $0.lookUpID(of: entry) } else { await $0.lookUp(entry.version) }
            }
        default: if client.generator.chance(1, in: 3) { call(node) { _ = await $0.list() } }
        }
    }

    private func register(_ schema: String, in subject: String, on node: SimulatedNode) {
        call(node) { [self] in
            versionCount += 1
            guard let entry = await $0.register(schema, in: subject), !registered.contains(entry)
            else { return }
            registered.append(entry)
            deletable.append((entry, .softDeleted))
        }
    }

    private func delete(_ entry: Entry, as state: SchemaLedger.State, on node: SimulatedNode) {
        let isOnly = !Self.sharedSubjects.contains(QualifiedSubject(entry.version.subject).name)
        let wholeSubject = isOnly && client.generator.chance(1, in: 2)
        call(node) { [self] in
            guard await $0.delete(entry, as: state, wholeSubject: wholeSubject) else { return }
            if state == .absent {
                versionCount -= 1
            } else if isOnly {
                deletable.append((entry, .absent))
            }
        }
    }

    /// Runs `body` on one of the node's loops, unless the node is not up.
    private func call(
        _ node: SimulatedNode,
        _ body: @escaping @Sendable (RegistryCalls) async -> Void
    ) {
        guard node.isUp, let service = node.node?.registry, let loops = node.platform?.loops else {
            return
        }
        calls = calls.filter { $0.value.node.incarnation == $0.value.incarnation }
        lastCall += 1
        calls[lastCall] = Call(node: node, incarnation: node.incarnation, began: now)
        let requests = RegistryCalls(node: node.id, service: service, workload: self)
        Task(executorPreference: loops[client.generator.below(loops.count)]) { [self, lastCall] in
            await body(requests)
            calls[lastCall] = nil
        }
    }

    // MARK: The end

    /// Returns once each node has registered a schema, and all list the same versions.
    func awaitConvergence(of nodes: [SimulatedNode]) async {
        // A lost node that is not replaced can hold back the feature level, and new topics.
        let isWritable =
            !world.nodes.contains(where: \.isWiped)
            || nodes.contains { $0.image.topic(SchemasTopic.name) != nil }
        for node in nodes where isWritable { await registerOne(on: node) }
        while !world.isOver {
            var lists: [[Entry]?] = []
            for node in nodes { lists.append(await retry(on: node) { await $0.list() }) }
            if lists.allSatisfy({ $0 == lists[0] }) { return }
            lastFailure = "the nodes list different versions: \(lists.map { $0?.count ?? 0 })"
            await client.pause(upTo: .seconds(1))
        }
    }

    func registerOne(on node: SimulatedNode) async {
        let schema = newSchema()
        let subject = subject("only-\(schema)", on: node)
        _ = await retry(on: node) { await $0.register(schema, in: subject) }
    }

    /// Repeats a request until it succeeds; `nil` if the run ends first.
    private func retry<Value: Sendable>(
        on node: SimulatedNode,
        _ request: (RegistryCalls) async -> Value?
    ) async -> Value? {
        while !world.isOver {
            if let service = node.node?.registry,
                let value = await request(
                    RegistryCalls(node: node.id, service: service, workload: self)
                )
            {
                return value
            }
            await client.pause(upTo: .seconds(1))
        }
        return nil
    }
}
