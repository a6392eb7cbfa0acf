import ClusterMetadata
import KafkaHistory
import KafkaWire
import Platform
import Simulator

/// The run has ended, or a violation has been reported.
struct Abandoned: Error {}

/// A topic of the undo workload: it is created and written, and compared with its ledger.
final class LedgerTopic: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// How long a step may take once the faults are healed.
    private static let secondsPerStep: Int64 = 90

    /// The name that it was created with.
    let name: String
    let group: String
    var ledger: UndoLedger
    private let requests: UndoRequests
    /// Values whose request had no success, and may have been written at any time.
    private var unacknowledged: Set<String> = []
    private var written = 0
    /// Whether a commit without success may still take effect.
    private(set) var hasOpenCommit = false

    private var world: ClusterWorld { requests.client.world }

    /// Creates the topic, in place of the deleted `predecessor` if there is one.
    init(
        _ name: String,
        partitions: Int,
        configs: [CompactionPlan.Config],
        after predecessor: LedgerTopic? = nil,
        _ requests: UndoRequests
    ) async throws(Abandoned) {
        (self.name, self.requests, group) = (name, requests, "\(name)-group")
        ledger = UndoLedger(id: .zero, partitions: partitions)
        unacknowledged = predecessor?.unacknowledged ?? []
        written = predecessor?.written ?? 0
        hasOpenCommit = predecessor?.hasOpenCommit ?? false
        try await eventually(.notConverged, "is created") { () throws(Abandoned) in
            // A lost node that is not replaced can hold back new topics.
            if world.isHealed, world.nodes.contains(where: \.isWiped) { throw Abandoned() }
            await requests.create(name, partitions: partitions, configs: configs)
            guard let topic = await requests.topics()?.first(where: { $0.name == name }),
                topic.id != predecessor?.ledger.id
            else { return "it is not listed" }
            ledger.id = topic.id
            // Requests name topics, so a node that lags would take them for the predecessor.
            let lags = world.nodes.contains { $0.isUp && $0.image.topic(name)?.id != topic.id }
            return lags && predecessor != nil ? "a node has the topic's predecessor" : nil
        }
    }

    /// Repeats `step` until it returns no failure reason.
    ///
    /// A response may come from a deposed leader, so only a failure that outlasts the faults is a
    /// violation.
    func eventually(
        _ rule: HistoryViolation.Rule,
        _ what: String,
        _ step: () async throws(Abandoned) -> String?
    ) async throws(Abandoned) {
        var deadline: Int64?
        for attempt in 1... {
            guard !world.isOver else { throw Abandoned() }
            guard let reason = try await step() else { return }
            let now = world.simulation.clock.now
            if world.isHealed { deadline = deadline ?? now + .seconds(Self.secondsPerStep) }
            if now > deadline ?? .max, !world.isOver {
                world.report(rule, "it is not so that \(name) \(what): \(reason)")
                throw Abandoned()
            }
            await requests.client.rest(upTo: .milliseconds(Int64(min(attempt * 50, 2_000))))
        }
    }

    /// Repeats `step` likewise, with the topic as some node lists it.
    func eventually(
        _ rule: HistoryViolation.Rule,
        _ what: String,
        listed step: (UndoRequests.Topic) async -> String?
    ) async throws(Abandoned) {
        try await eventually(rule, what) {
            guard let topic = await requests.topic(ledger.id) else { return "it is not listed" }
            return await step(topic)
        }
    }

    /// Writes until this many more batches are acknowledged in each partition.
    func write(batches: Int) async throws(Abandoned) {
        var left = ledger.records.map { _ in batches }
        try await eventually(.notConverged, "takes records") { topic in
            for partition in left.indices {
                while left[partition] > 0, await writeBatch(to: partition, of: topic) {
                    left[partition] -= 1
                }
            }
            return left.allSatisfy { $0 == 0 } ? nil : "a batch is not acknowledged"
        }
    }

    func writeBatch(to partition: Int, of topic: UndoRequests.Topic) async -> Bool {
        let names = (0..<2 + requests.client.generator.below(4)).map { "\(name):\(written + $0)" }
        written += names.count
        guard let base = await requests.produce(names, to: partition, of: topic) else {
            unacknowledged.formUnion(names)
            return false
        }
        ledger.acknowledge(names, in: partition, at: base)
        return true
    }

    /// Gives the group a position at the end of each partition.
    func commit() async throws(Abandoned) {
        let ends = ledger.ends
        try await eventually(.notConverged, "takes a commit") { topic in
            if await requests.commit(ends, of: topic, for: group) { return nil }
            hasOpenCommit = true
            return "the commit fails"
        }
        ledger.positions = ends
    }

    /// What the listed topic lacks, from these offsets on; `nil` if nothing.
    ///
    /// Without `starts`, records may be missing, and those that are there must be right. A node's
    /// own retention or its full disk may have trimmed its follower.
    func difference(
        in topic: UndoRequests.Topic,
        from starts: [Int64]?,
        onAllReplicas: Bool
    ) async -> String? {
        for (partition, leader) in topic.leaders.enumerated() {
            let followers = world.nodes.filter {
                onAllReplicas && topic.replicas[partition].contains($0.id) && $0.id != leader
                    && !$0.isWiped && $0.id != world.trimmedNode
                    && !world.filledDisks.contains($0.id)
            }
            for node in [leader] + followers.map(\.id) {
                let replica = "\(topic.topicPartition(partition)) on node \(node)"
                guard let (start, found) = await requests.read(partition, of: topic, on: node)
                else { return "\(replica) cannot be read" }
                if let offset = ledger.firstWrong(
                    in: found,
                    of: partition,
                    unacknowledged: unacknowledged
                ) {
                    return "\(replica) has \(found[offset] ?? "") at \(offset)"
                }
                guard let from = starts?[partition],
                    let offset = ledger.firstMissing(in: found, of: partition, from: from)
                else { continue }
                return "\(replica) starts at \(start), and lacks the record at \(offset)"
            }
        }
        return nil
    }

    /// How the group's positions in the listed topic differ from these; `nil` if they do not.
    func difference(in topic: UndoRequests.Topic, positions wanted: [Int64]?) async -> String? {
        guard let wanted else { return nil }
        guard let found = await requests.positions(in: topic, of: group) else {
            return "the positions of \(group) cannot be read"
        }
        return found == wanted ? nil : "\(group) is at \(found) in \(topic.name), not at \(wanted)"
    }
}
