import Bytes
import ClusterMetadata
import KafkaHistory
import Platform
import Simulator

extension CoverageMark {
    /// Clients have seen the act.
    static func made(_ mistake: UndoRound.Mistake) -> Self { Self("act-\(mistake.rawValue)") }
    /// Every record and position was back.
    static func undone(_ mistake: UndoRound.Mistake) -> Self { Self("undone-\(mistake.rawValue)") }
    static let nameUsedAgain = Self("name-used-again")
    static let undoneUnderOtherName = Self("undone-under-other-name")
    static let undoneTiered = Self("undone-tiered")
    /// An act had expired or yielded before its undo.
    static let actWasFinal = Self("act-was-final")
    static let actPurged = Self("act-purged")
    /// Disks and bucket were searched for purged records.
    static let erasureChecked = Self("erasure-checked")

    static let undoWorkloadMarks: [Self] =
        UndoRound.Mistake.allCases.flatMap { [made($0), undone($0)] } + [
            nameUsedAgain, undoneUnderOtherName, undoneTiered, actWasFinal, actPurged,
            erasureChecked,
        ]
}

/// Operators who destroy topics, records and positions of their own, and undo or purge that.
final class UndoWorkload: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    static let salt: UInt64 = 0x0D0E_50D0_E50D_0000
    private static let prefix = "undo"
    private static let operators = 2
    /// Of each operator; every round leaves a topic or two.
    private static let maxRounds = 4
    /// Each act on topics is as likely as one on a group.
    private static let mistakes: [[UndoRound.Mistake]] = [
        [.deleteTopic], [.deleteRecords], [.shortenRetention], [.enableCompaction],
        [.resetOffsets, .deleteOffsets, .deleteGroup],
    ]

    private let world: ClusterWorld
    private var rounds: [UndoRound] = []
    private var ended = 0

    /// `nil` in a run without it.
    init?(in world: ClusterWorld) {
        guard world.plan.hasUndo == true else { return nil }
        self.world = world
    }

    /// Whether a topic, or a partition's directory, is one of the workload's.
    static func owns(_ name: some StringProtocol) -> Bool { name.hasPrefix(prefix) }

    /// `undo.retention.ms` of a run, `nil` for the default; it draws from a generator of its own.
    static func drawRetention(for plan: ClusterPlan) -> Int64? {
        var seeded = ClusterGenerator(seed: plan.seed ^ ~salt)
        var generator = seeded.fork()
        let choices: [Int64?] = plan.hasUndo == true ? [nil, nil, nil, 4_000] : [nil, 0, 2_000]
        return choices[generator.below(choices.count)]
    }

    func run() async {
        for number in 0..<Self.operators {
            let requests = UndoRequests("undoer\(number)", in: world)
            Task(executorPreference: requests.client.loop) { [self] in
                // The step that got stuck is already among the violations.
                try? await operate(number, requests)
                ended += 1
            }
        }
    }

    private func operate(_ number: Int, _ requests: UndoRequests) async throws(Abandoned) {
        let client = requests.client
        while !world.nodes.contains(where: { UndoPolicy($0.image).retention > 0 }) {
            guard !world.areProducersEnding, !world.isOver else { return }
            await client.rest(upTo: .milliseconds(300))
        }
        // A purge expires recovery points, and the one that is restored must stay.
        let mayPurge = world.shape.objectStorage?.restore?.leavesOldClusterRunning != true
        for count in 0..<Self.maxRounds where count == 0 || !world.isHealed {
            let choices = Self.mistakes[client.generator.below(Self.mistakes.count)]
            let round = try await UndoRound(
                choices[client.generator.below(choices.count)],
                on: "\(Self.prefix)\(world.incarnation)\(number)\(count)",
                configs: drawConfigs(&client.generator),
                requests
            )
            try await round.play(mayPurge: mayPurge)
            rounds.append(round)
            let rest = Int64.seconds(world.faultSeconds) / Int64(Self.maxRounds)
            let next = world.simulation.clock.now + Int64(client.generator.below(Int(rest)))
            while !world.isHealed, !world.isOver, world.simulation.clock.now < next {
                await client.rest(upTo: .milliseconds(500))
            }
        }
    }

    /// Retention and the cleanup policy are the nodes', so that one node's mistake could reach them.
    private func drawConfigs(_ generator: inout ClusterGenerator) -> [CompactionPlan.Config] {
        var configs: [CompactionPlan.Config] = [
            ("internal.segment.bytes", "2048"), ("min.cleanable.dirty.ratio", "0.01"),
            ("max.compaction.lag.ms", "300"),
            // The search for purged records needs them uncompressed.
            ("compression.type", "producer"),
        ]
        if world.shape.keepsLittle.contains(true) { configs.append(("retention.bytes", "-1")) }
        guard world.bucket != nil else { return configs }
        // Local retention may not exceed what an act leaves of the whole.
        configs += [("local.retention.bytes", "1"), ("local.retention.ms", "-2")]
        if generator.chance(3, in: 4) { configs.append(("remote.storage.enable", "true")) }
        return configs
    }

    // MARK: The end

    /// Lets the rounds end and checks them all again; the faults must be healed.
    ///
    /// Each step has a time limit of its own. Returns whether nothing was found.
    func finish() -> Bool {
        let (before, isDone) = (world.violations.count, Flag())
        Task(executorPreference: world.clients.loops[0]) { [self] in
            while ended < Self.operators {
                await world.clients.loops[0].sleep(nanoseconds: .milliseconds(100))
            }
            var erased: [String: UndoRound] = [:]
            for round in rounds {
                for value in (try? await round.audit()) ?? [] { erased[value] = round }
            }
            checkErased(erased)
            isDone.isSet = true
        }
        let simulation = world.simulation
        if !simulation.run(
            for: .seconds(900),
            until: {
                isDone.isSet || world.violations.count > before
            }
        ) {
            world.report(.notConverged, "not within 900 s: the acts are undone")
        }
        return world.violations.count == before
    }

    private func checkErased(_ erased: [String: UndoRound]) {
        guard !erased.isEmpty else { return }
        CoverageMark.erasureChecked.hit()
        func check(_ bytes: [UInt8], of location: @autoclosure () -> String, for due: Set<String>) {
            guard let name = UndoLedger.names(in: bytes).first(where: due.contains) else { return }
            world.report(.purgedRecordKept, "\(location()) holds \(name)")
        }
        for node in world.nodes {
            let due = Set(erased.filter { !$0.value.missedOldCopy(of: node) }.keys)
            for path in node.disk.paths {
                check(node.disk.contents(path), of: "\(path) of node \(node.id)", for: due)
            }
        }
        let all = Set(erased.keys)
        for (key, bytes) in (world.bucket?.store.objects ?? [:]).sorted(by: { $0.key < $1.key }) {
            check(bytes.array, of: "the object \(key)", for: all)
        }
    }

    /// In any run with a short `undo.retention.ms`, the acts and their kept topics go by themselves.
    static func awaitExpiry(in world: ClusterWorld) {
        guard world.shape.undoRetention != nil, world.clocks < .jumped else { return }
        // Such a leader may have dated acts in the future, which only keeps them longer.
        guard !world.nodes.contains(where: { $0.hasLedByWrongClock && $0.worstClock.ahead > 0 })
        else { return }
        func remains(on node: SimulatedNode) -> String? {
            let image = node.image
            if let act = image.undo.all.first(where: { $0.state == .kept }) { return "\(act)" }
            return image.storedTopics.first(where: \.isKept)?.name
        }
        for _ in 0..<120 where world.nodes.contains(where: { remains(on: $0) != nil }) {
            _ = world.simulation.run(for: .milliseconds(500))
        }
        guard let left = world.nodes.compactMap(remains).first else { return }
        world.report(.notConverged, "not expired within 60 s: \(left)")
    }
}
