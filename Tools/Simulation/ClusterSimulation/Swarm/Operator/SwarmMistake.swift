import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Operations
import Platform
import Simulator
import Undo

/// One act of the operator: its plan, and later its undo or its purge.
///
/// It excuses records in the ledger only for what a plan or the health has said.
final class SwarmMistake: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// Words by which a plan names what another act has deleted, which excuses nothing here.
    private static let otherActs = ["it was deleted", "The present topic", "their deletion first"]

    private let kind: SwarmFeature
    private let site: SwarmSite
    private let act: any SwarmAct
    /// The ids of the subject's acts that existed before.
    private let earlier: Set<String>
    /// The wall time until which the plan said that it can be undone.
    private let guaranteedUntil: Int64?
    /// Whether the plan said that anything is deleted; otherwise it excuses nothing.
    private let namesLoss: Bool
    private let plannedAt: Int64
    /// The first record that was sent after the plan.
    private let firstLaterID: Int
    /// What the plans of the undo said cannot return.
    private var missing: [Difference] = []
    private var undone: Set<String> = []

    var hidesRecords: Bool { kind == .deleteRecords || kind == .shortenRetention }

    private var copyName: String { "\(SwarmPlan.orders)-copy-\(firstLaterID)" }

    /// Makes the mistake.
    init(
        _ kind: SwarmFeature,
        at site: SwarmSite,
        beside applications: SwarmApplications
    ) async throws(Abandoned) {
        let act = try await Self.draw(kind, at: site, applications)
        (self.kind, self.site, self.act) = (kind, site, act)
        let listed = try await site.obtain("listing acts") {
            await site.calls.acts(of: act.subject)
        }
        earlier = Set(listed.map(\.summary.id))
        let planned = act.planned
        let forecast = try await site.obtain("the plan") {
            await site.calls.call { await $0.forecasts.forecast(for: planned) }
        }
        site.world.narrate("plan: \(forecast.sentence)")
        (guaranteedUntil, plannedAt) = (forecast.until?.rawValue, site.now)
        namesLoss = forecast.worst != nil
        firstLaterID = site.swarm.ledger.nextID
        site.world.narrate("the operator makes the mistake \(kind.rawValue) on \(act.subject)")
        if await !act.perform() {
            try await site.eventually { await act.perform() ? nil : "\(kind.rawValue) fails" }
            // A request that failed must not take effect after the undo.
            try await site.awaitRecovery()
        }
        kind.mark.hit()
        if site.plan.has(.optOut), !(act is GroupChange) { SwarmFeature.optOut.mark.hit() }
        guard let deletion = act as? TopicDeletion, site.plan.has(.autoCreation) else { return }
        try await site.create(deletion.topic.name)
        SwarmFeature.autoCreation.mark.hit()
    }

    private static func draw(
        _ kind: SwarmFeature,
        at site: SwarmSite,
        _ applications: SwarmApplications
    ) async throws(Abandoned) -> any SwarmAct {
        switch kind {
        case .deleteTopic:
            // The changelog of a long run has to grow old.
            let name = site.plan.days == nil ? site.choose(site.plan.topics) : SwarmPlan.orders
            let topic = try await site.obtain("listing \(name)") { await site.topic(name) }
            return TopicDeletion(site: site, topic: topic, applications: applications)
        case .deleteTable:
            guard let tables = site.tables else { throw Abandoned() }
            return try await TableDeletion(at: site, tables)
        case .deleteRecords:
            site.tables?.endHold(of: SwarmPlan.orders)
            let ends = try await site.offsets(.latest, in: SwarmPlan.orders)
            let spared = site.choose([0, 1, 4] as [Int64])
            return RecordDeletion(site: site, starts: ends.mapValues { max(0, $0 - spared) })
        case .shortenRetention:
            let config = site.chance(oneIn: 3) ? ("retention.bytes", "1") : ("retention.ms", "7")
            return ConfigurationChange(site: site, config: config)
        case .enableCompaction:
            return ConfigurationChange(site: site, config: ("cleanup.policy", "compact"))
        case .endTiering:
            site.tables?.endHold(of: SwarmPlan.orders)
            let isLimited = site.limitsLocalRetention(of: SwarmPlan.orders)
            return TieringEnd(site: site, limitsLocalRetention: isLimited)
        default:
            let reader = site.choose(applications.readers + applications.readers.suffix(1))
            try await reader.stop()
            if reader.name == SwarmPlan.shareGroup { site.swarm.accepted.suspend() }
            if kind == .resetOffsets { try await site.createGroupIfMissing(reader.name) }
            let ends = try await site.offsets(.latest, in: SwarmPlan.orders)
            return GroupChange(site: site, kind: kind, group: reader.name, ends: ends)
        }
    }

    /// The acts that the mistake has caused, latest first.
    private func acts() async -> [ActSummary]? {
        await site.calls.acts(of: act.subject)?.map(\.summary).reversed()
            .filter { !earlier.contains($0.id) }
    }

    private func excuse() {
        guard namesLoss else { return }
        let group = (act as? GroupChange)?.group
        site.world.narrate("the loss by \(kind.rawValue) is excused")
        site.swarm.ledger.excuse(for: group, where: act.covers)
    }

    // MARK: The undo

    func undo() async throws(Abandoned) {
        site.swarm.accepted.suspend()
        let margin = SwarmLedger.clockError / .milliseconds(1)
        let isGuaranteed = site.client.loop.clock.wallMilliseconds + margin < guaranteedUntil ?? 0
        let ids = try await site.obtain("listing acts", acts).map(\.id)
        for id in ids {
            try await site.eventually(.guaranteeBroken) {
                guard let listed = await acts() else { return "the acts are not listed" }
                guard let found = listed.first(where: { $0.id == id }) else { return nil }
                return await undo(found)
            }
        }
        try await site.awaitRecovery()
        let mayBeFinal = try await hasEndedEarly() || !isGuaranteed
        // A queue's plan also names the jobs that it lost before the act. That excuses nothing, so
        // the ledger still requires all others.
        if !mayBeFinal, act is GroupChange, site.swarm.ledger.excusedCount > 0 {
            missing.removeAll { $0.kind == .records }
        }
        // Only a fault can keep positions from being saved.
        let lost = missing.first {
            $0.kind == .records || $0.kind == .positions && site.world.faults.isEmpty
        }
        if let lost, !mayBeFinal {
            throw site.fail(.guaranteeBroken, "the undo of \(kind.rawValue) lacks: \(lost.detail)")
        }
        // An undo that succeeded has its own plan to keep, whatever the act's plan said.
        let isWhole =
            !ids.isEmpty && undone == Set(ids) && missing.isEmpty
            && !site.hasFullDisk(since: plannedAt)
        try await act.conclude(isUndone: isWhole || !mayBeFinal && missing.isEmpty)
        if isWhole || !mayBeFinal { CoverageMark.guaranteeChecked.hit() } else { excuse() }
        for difference in missing {
            let groups = difference.kind == .positions ? site.plan.groups : [SwarmPlan.shareGroup]
            for group in groups { site.swarm.ledger.excuse(for: group, where: act.covers) }
        }
        if kind == .enableCompaction { try await checkCopy() }
    }

    /// Returns why the undo may not be complete.
    private func undo(_ summary: ActSummary) async -> String? {
        guard summary.state == .kept else { return "act \(summary.id) is \(summary.state)" }
        let name = summary.kind == .enableCompaction ? copyName : nil
        let plan = await site.calls.attempt { node throws(MetadataError) in
            try await node.undo.planUndo(
                of: summary.subject,
                act: summary.id,
                as: name,
                replacing: summary.kind == .deleteTopic
            )
        }
        guard case .success(let plan) = plan else {
            return "no plan to undo \(summary.id): \(plan)"
        }
        site.world.narrate("plan: \(plan.summary) \(plan.details + plan.warnings + plan.missing)")
        guard plan.missing.isEmpty || site.hasRecovered else {
            try? await site.awaitRecovery()
            return "the undo would lack \(plan.missing)"
        }
        missing += plan.differences.filter { difference in
            difference.effect == .loses
                && Self.otherActs.allSatisfy { difference.detail.firstRange(of: $0) == nil }
        }
        if !missing.isEmpty { CoverageMark.missingAccepted.hit() }
        let result = await site.calls.attempt { node throws(MetadataError) in
            try await node.undo.undo(plan, acceptingMissing: true, within: .seconds(1))
        }
        if case .success = result {
            (plan.replacesTopic ? CoverageMark.topicReplaced : .actUndone).hit()
        }
        if case .success(.done) = result {
            undone.insert(summary.id)
            return nil
        }
        return "the undo of act \(summary.id): \(result)"
    }

    /// Whether the health says so; only a disk that filled after the plan may be the reason.
    private func hasEndedEarly() async throws(Abandoned) -> Bool {
        guard site.hasFullDisk(since: plannedAt) else { return false }
        return try await site.obtain("the health", site.readHealth).warnings.contains {
            switch $0 {
            case .endedEarly(let topic, _, _): act.subject == .topic(topic)
            case .condition(_, let kind, _, _): kind == "undo_ended_early"
            default: false
            }
        }
    }

    /// The records that compaction has removed return as a new topic, which no group reads.
    private func checkCopy() async throws(Abandoned) {
        // One node's metadata may lag.
        let exists = site.world.nodes.contains { $0.image.topic(copyName) != nil }
        var found: [Int: Int64] = [:]
        if exists {
            let copy = try await site.obtain("listing \(copyName)") { await site.topic(copyName) }
            found = try await SwarmAudit(of: site).read([copyName])
            // It also has the aborted records.
            site.swarm.copied.formUnion(site.swarm.ledger.entries.keys)
            try await site.delete(copy)
        }
        site.swarm.ledger.excuse {
            act.covers($0) && (found[$0.id] != nil || $0.id >= firstLaterID)
        }
    }

    // MARK: The purge

    /// As `chronik undo purge` does for a name: its acts, and what was deleted for good.
    func purge() async throws(Abandoned) {
        site.swarm.accepted.suspend()
        let folders = try await beginPurgeOfTables()
        try await purgeActs()
        if case .topic(let name) = act.subject {
            try await site.eventually {
                let begun = await site.calls.attempt { node throws(MetadataError) in
                    guard let plan = try await node.remains.plan(of: name) else { return }
                    _ = try await node.remains.begin(plan)
                }
                return if case .failure(let error) = begun { "no purge: \(error)" } else { nil }
            }
            try await purgeActs()
        }
        site.world.narrate("the act is purged")
        try await site.tables?.checkErased(folders)
        try await site.awaitRecovery()
        try await act.conclude(isUndone: false)
        excuse()
        SwarmFeature.purge.mark.hit()
        guard kind == .deleteTopic || kind == .deleteRecords else { return }
        let erased = site.swarm.ledger.entries.values.filter(act.covers).map(\.id)
        try await SwarmAudit(of: site).checkErased(Set(erased), inTables: kind == .deleteTopic)
    }

    /// Returns the folders of the tables that the purge must erase.
    private func beginPurgeOfTables() async throws(Abandoned) -> [String] {
        guard let tables = site.tables, case .topic(let name) = act.subject else { return [] }
        tables.watch.purgedTopics.insert(name)
        if let deletion = act as? TableDeletion { return [deletion.table.folder] }
        if let topic = (act as? TopicDeletion)?.topic {
            tables.watch.sample()
            return tables.watch.tables.filter { $1.topicID == topic.id }.keys.sorted()
        }
        for act in try await site.obtain("listing acts", acts) {
            try await tables.checkRemainder(ofAct: act.id)
        }
        return []
    }

    private func purgeActs() async throws(Abandoned) {
        try await site.eventually {
            guard let listed = await site.calls.acts(of: act.subject) else {
                return "the acts are not listed"
            }
            guard let id = listed.last?.summary.id else { return nil }
            let progress = await site.calls.purge(act: id)
            site.calls.clearQuarantine(namedIn: progress)
            // By default, that time is a day.
            if site.plan.days != nil, site.world.isHealed,
                progress.firstRange(of: "takeover.silence.ms") != nil
            {
                site.world.simulation.skip(SwarmPlan.day)
                await site.client.loop.sleep(nanoseconds: .milliseconds(1))
                await site.client.loop.sleep(nanoseconds: .seconds(10))
            }
            return "act \(id) is not purged: \(progress)"
        }
    }
}
