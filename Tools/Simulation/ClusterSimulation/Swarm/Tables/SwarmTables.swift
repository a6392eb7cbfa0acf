import Broker
import ClusterMetadata
import Iceberg
import KafkaHistory
import KafkaProtocol
import Links
import Operations
import Platform
import Security
import Simulator
import Tables
import Undo

/// The operator of one cluster's tables, who also knows what may have kept records from them.
final class SwarmTables: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private static let modeKey = TableSettings.modeKey.name
    /// A node learns within this time that a hold is back, and applies the deletions before it.
    private static let holdDelay = Int64.seconds(2)

    let watch: TableWatch
    /// The settings that ask for a table.
    let configs: [SwarmPlan.Config]
    private unowned let site: SwarmSite
    private var isOnAtCreation: Bool
    /// By topic, the time before which its records may have been removed unread.
    private var unheldUntil: [String: Int64] = [:]

    /// `nil` in a run without tables.
    init?(at site: SwarmSite) {
        guard site.plan.has(.table) else { return nil }
        (self.site, watch) = (site, TableWatch(of: site))
        // No value fits its schema, so `kafka_value` has the bytes in both modes.
        let isTyped = site.plan.has(.schemas) && site.chance(oneIn: 2)
        configs = [
            (Self.modeKey, isTyped ? "value_schema_id_prefix" : "key_value"),
            (TableSettings.lagKey.name, "1000"),
        ]
        isOnAtCreation = site.isPrimary && !site.chance(oneIn: 4)
        if !isOnAtCreation { endHolds() }
    }

    /// Times and counts so small that a run of seconds expires snapshots and deletes files.
    static func drawOptions(_ generator: inout ClusterGenerator) -> TableOptions {
        var options = TableOptions()
        // The grace time must outlast a delayed write.
        options.upkeep.graceMilliseconds = 5_000
        options.rollbackGraceMilliseconds = 6_000
        options.upkeep.snapshots = [1, 3, 10][generator.below(3)]
        options.upkeep.mergeBytes = [24 << 10, 64 << 20][generator.below(2)]
        options.sweepInterval = .milliseconds([500, 2_000][generator.below(2)])
        return options
    }

    var configsAtCreation: [SwarmPlan.Config] { isOnAtCreation ? configs : [configs[1]] }

    // MARK: The mode

    /// Sometimes turns a table off for the rest of a round.
    func beginRound() async throws(Abandoned) {
        guard site.chance(oneIn: 5) else { return }
        let topic = site.choose(site.plan.topics)
        endHold(of: topic)
        try await set([(Self.modeKey, "disabled")], of: topic)
        CoverageMark.tableDisabled.hit()
    }

    /// Turns all tables on; call it when the cluster has recovered, and no disk is small.
    func endRound() async throws(Abandoned) {
        isOnAtCreation = true
        for topic in site.plan.topics { try await enable(topic) }
        // A mirror may be created or replaced at any time, and gets no key from its source.
        guard site.isPrimary || site.swarm.isPromoted else { return }
        unheldUntil = unheldUntil.mapValues { min($0, site.now + Self.holdDelay) }
    }

    func enable(_ topic: String) async throws(Abandoned) { try await set(configs, of: topic) }

    private func set(_ configs: [SwarmPlan.Config], of topic: String) async throws(Abandoned) {
        try await site.eventually {
            if await site.configure(.topic, topic, configs.map { ($0, $1) }) { return nil }
            let isAbsent = await site.requests.topics()?.contains { $0.name == topic } == false
            return isAbsent ? nil : "\(topic) refuses \(configs)"
        }
    }

    // MARK: Causes of gaps

    /// Until the end of the round, the topic's records may be removed before its table has them.
    func endHold(of topic: String) { unheldUntil[topic] = .max }

    func endHolds() { for topic in site.plan.topics { endHold(of: topic) } }

    /// Whether a record that was sent at that time may be missing from its table.
    func mayLack(recordOf topic: String, sentAt time: Int64) -> Bool {
        time < unheldUntil[topic] ?? .min || site.hasFullDisk(since: time)
    }

    /// Whether a log may have lost records that a consumer had got.
    var mayHaveDiverged: Bool {
        site.swarm.mayHaveLostCachedWrites
            || !site.isPrimary && CoverageMark.mirrorCopiedAnew.count > 0
    }

    // MARK: Purges

    /// The plan to purge deleted records must say that the table keeps their rows.
    func checkRemainder(ofAct id: String) async throws(Abandoned) {
        let plan = await site.calls.attempt { node throws(MetadataError) -> UndoPlan? in
            let image = node.admin.image
            let act = Int64(id).flatMap { image.undo[$0] }
            guard let act, image.tables.live(of: act.topicID) != nil else { return nil }
            return try await node.undo.planPurge(act: id)
        }
        guard case .success(let plan?) = plan else { return }
        CoverageMark.tableRemainderChecked.hit()
        guard plan.remainder == nil else { return }
        throw site.fail(.purgedRecordKept, "the purge of act \(id) omits the table's rows")
    }

    /// No file of these folders may be left when a purge is done.
    func checkErased(_ folders: [String]) async throws(Abandoned) {
        guard !folders.isEmpty else { return }
        func left() -> String? {
            watch.files.keys.filter { key in folders.contains { key.hasPrefix($0 + "/") } }.min()
                .map { "\($0) is left after the purge" }
        }
        CoverageMark.tableErasureChecked.hit()
        guard let flaw = left() else { return }
        // A write that has timed out may still arrive; its file is deleted after the grace time.
        guard site.store != nil, !site.world.faults.isDisjoint(with: [.flakyStore, .slowStore])
        else { throw site.fail(.purgedRecordKept, flaw) }
        try await site.eventually(.purgedRecordKept, left)
    }
}

/// As `chronik table delete`.
struct TableDeletion: SwarmAct {
    let site: SwarmSite
    let tables: SwarmTables
    let table: TopicTable

    init(at site: SwarmSite, _ tables: SwarmTables) async throws(Abandoned) {
        let name = site.choose(site.plan.topics)
        try await tables.enable(name)
        let topic = try await site.obtain("listing \(name)") { await site.topic(name) }
        table = try await site.obtain("the table of \(name)") {
            let live = site.world.nodes.map { $0.image.tables.live(of: topic.id) }
            return live.allSatisfy { $0?.folder == live[0]?.folder } ? live[0] : nil
        }
        (self.site, self.tables) = (site, tables)
        tables.endHold(of: name)
    }

    var subject: ActSummary.Subject { .topic(table.topic) }
    /// A table is kept whenever its topic would be.
    var planned: PlannedAct { .deleteTopics([table.topic]) }

    func perform() async -> Bool {
        let result = await site.calls.attempt { [table] in
            try await $0.tables.delete(table, by: .anonymous, for: nil)
        }
        if case .success = result { return true }
        return site.world.nodes.contains { $0.image.tables[table.folder]?.state ?? .live != .live }
    }

    func covers(_ entry: SwarmLedger.Entry) -> Bool { false }

    func conclude(isUndone: Bool) async throws(Abandoned) {
        guard isUndone else { return }
        try await site.eventually(.guaranteeBroken) {
            let image = site.choose(site.world.nodes).image
            let isBack =
                image.tables[table.folder]?.state == .live
                && image.topic(table.topicID)?.writesTable == true
            guard !isBack else { return nil }
            let state = image.tables[table.folder].map { "\($0.state)" } ?? "forgotten"
            let acts = image.undo.acts(of: table.topicID).map(\.id)
            return
                "the table \(table.folder) does not return: it is \(state), with the acts \(acts)"
        }
    }
}

extension CoverageMark {
    static let tableDisabled = Self("table-disabled")
    static let tablePointChecked = Self("table-point-checked")
    static let tableRestoreChecked = Self("table-restore-checked")
    static let tableRemainderChecked = Self("table-remainder-checked")
    static let tableErasureChecked = Self("table-erasure-checked")
    static let tableGapNamed = Self("table-gap-named")
    static let tableDivergenceNamed = Self("table-divergence-named")

    static let tableAuditMarks: [Self] = [
        tableDisabled, tablePointChecked, tableRestoreChecked, tableRemainderChecked,
        tableErasureChecked, tableGapNamed, tableDivergenceNamed,
    ]
}
