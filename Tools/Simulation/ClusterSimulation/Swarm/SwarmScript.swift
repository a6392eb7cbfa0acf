import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Platform
import Simulator

/// The order of a swarm run: rounds of faults and mistakes, a cut-over, a restore, and the audit.
final class SwarmScript: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private static let hour = SwarmPlan.hour
    private static let day = SwarmPlan.day

    private typealias Mistake = (kind: SwarmFeature, isPurged: Bool)

    /// The cluster that the applications use.
    private var site: SwarmSite
    private var applications: SwarmApplications
    /// `nil` without a link, and after the promotion.
    private var standby: SwarmStandby?
    private(set) var usage = UsageSeries()

    private var plan: SwarmPlan { site.plan }
    private var sites: [SwarmSite] { [site] + [standby?.site].compactMap(\.self) }

    init(_ sites: [SwarmSite]) {
        (site, applications) = (sites[0], SwarmApplications(at: sites[0]))
        standby = sites.dropFirst().first.map { SwarmStandby(site: $0, source: sites[0]) }
    }

    func play() async throws(Abandoned) {
        try await setUp()
        // A link stops at a restore of its source, so a restore comes before it or after it.
        let restoresFirst = standby != nil && site.chance(oneIn: 3)
        if restoresFirst { try await restore() }
        if !site.chance(oneIn: 4) {
            try await standby?.link()
            try await standby?.enableTables()
        }
        var acts = SwarmFeature.acts.filter(plan.has).shuffled(using: &site.client.generator)
            .map { Mistake($0, plan.has(.purge) && site.chance(oneIn: 3)) }
        if let days = plan.days { try await play(days: days, with: acts) }
        let last = acts.count > 1 && site.chance(oneIn: 2) ? acts.popLast() : nil
        repeat { try await playRound(acts.popLast()) } while !acts.isEmpty
        try await SwarmFullDisks(site: site).play()
        try await site.balancer?.checkAroundObstacles()
        try await cutOver()
        if !restoresFirst { try await restore() }
        if let last { try await playRound(last) }
        try await audit()
        guard plan.has(.quietDays) else { return }
        try await passQuietly([8 * Self.day, 2 * Self.day])
        try await audit()
    }

    private func setUp() async throws(Abandoned) {
        for site in sites { site.startNodes() }
        try await awaitRecovery()
        for site in sites { try await site.bucketReplication?.setUp() }
        try await site.bucketReplication?.probe()
        try await site.balancer?.setUp()
        for topic in plan.topics { try await site.create(topic) }
        try await SwarmSchemas(site: site).evolve()
        for topic in plan.deadLetterTopics { try await site.create(topic) }
        if plan.has(.queue) {
            let (group, configs) = (SwarmPlan.shareGroup, SwarmPlan.queueConfigs)
            try await site.eventually {
                await site.configure(.group, group, configs.map { ($0, $1) }) ? nil : "no queue"
            }
            for topic in plan.topics { try await site.seekToStart(group, in: topic) }
        }
        applications.start()
        await work(upTo: 2_000)
    }

    private func work(upTo milliseconds: Int64) async {
        await site.client.loop.sleep(nanoseconds: .milliseconds(milliseconds / 3))
        await site.client.pause(upTo: .milliseconds(milliseconds * 2 / 3))
    }

    private func awaitRecovery() async throws(Abandoned) {
        for site in sites { try await site.awaitRecovery() }
    }

    private func audit() async throws(Abandoned) {
        applications.start()
        try await applications.producer.stall()
        try await SwarmAudit(of: site).checkStored()
        try await SwarmAudit(of: site).checkDelivered()
        try await TableAudit(of: site)?.check()
        try await LocalRetentionAudit(of: site).check()
        try await site.bucketReplication?.checkAtRest()
    }

    // MARK: Rounds

    private func playRound(
        _ act: Mistake?,
        faults: ClusterFaults = .ofSwarm
    ) async throws(Abandoned) {
        applications.start()
        // A group that lags has something to lose.
        for reader in applications.readers { reader.isStalled = !site.chance(oneIn: 3) }
        if plan.has(.smallDisks) { site.shrinkDisk() }
        await site.balancer?.noteDisks()
        let isQuiet = plan.has(.quietDays) && plan.days == nil
        if isQuiet, site.chance(oneIn: 3) {
            await work(upTo: 1_500)
            try await passQuietly([site.choose([2, 8, 8]) * Self.day])
        }
        beginFaults(faults)
        if plan.has(.reconfigure) { site.reconfigurations = Reconfiguration.draw(at: site) }
        for change in site.reconfigurations { try await change.make(at: site) }
        await work(upTo: 2_000)
        await site.bucketReplication?.switchBriefly()
        try await site.tables?.beginRound()
        if plan.has(.moves) { await site.moveReplica() }
        if site.chance(oneIn: 3), site.swarm.schemas.count < 4 {
            try await SwarmSchemas(site: site).evolve()
        }
        if let (kind, isPurged) = act {
            let mistake = try await SwarmMistake(kind, at: site, beside: applications)
            await work(upTo: site.choose([30, 1_500, 1_500]))
            for reader in applications.readers where !site.chance(oneIn: 4) {
                reader.isStalled = false
            }
            try await standby?.link()
            if plan.has(.endTiering), mistake.hidesRecords, site.chance(oneIn: 2) {
                // What the first mistake keeps must outlast a second one.
                let second = try await SwarmMistake(.endTiering, at: site, beside: applications)
                await work(upTo: 1_500)
                try await second.undo()
            }
            await work(upTo: site.choose([30, 2_000, 2_000]))
            if plan.days != nil { try await skip(Self.hour) }
            if isQuiet, site.chance(oneIn: 4) {
                try await passQuietly([site.choose([2, 20, 30]) * Self.hour])
            }
            if faults == .ofSwarm, site.chance(oneIn: 3) { try await site.balancer?.loseNode() }
            if site.world.isHealed, site.chance(oneIn: 3) {
                try await awaitRecovery()
                beginFaults(faults)
            }
            if isPurged { try await mistake.purge() } else { try await mistake.undo() }
        } else if faults == .ofSwarm {
            try await site.balancer?.loseNode()
        }
        while let change = site.reconfigurations.popLast() { try await change.takeBack(at: site) }
        try await awaitRecovery()
        site.swarm.accepted.resume(at: site.now)
        site.restoreDisks()
        try await site.bucketReplication?.switchBack()
        try await standby?.link()
        try await standby?.deleteOrphans()
        for site in sites { try await site.tables?.endRound() }
    }

    private func beginFaults(_ kinds: ClusterFaults) {
        for site in sites { site.beginFaults(kinds) }
        guard let standby else { return }
        let between = SiteFaults(between: site.world, and: standby.site.world)
        between.begin()
        plan.simulation.after(.seconds(site.world.faultSeconds)) { between.heal() }
    }

    private func cutOver() async throws(Abandoned) {
        guard let standby else { return }
        try await applications.stop()
        try await SwarmAudit(of: site).checkStored()
        try await TableAudit(of: site)?.check()
        try await site.bucketReplication?.checkAtRest()
        try await standby.promote()
        site.swarm.isPromoted = true
        for node in site.world.nodes { node.kill() }
        (site, self.standby) = (standby.site, nil)
        applications = SwarmApplications(at: site)
        forgetAcceptances()
        applications.start()
        await work(upTo: 1_000)
    }

    private func restore() async throws(Abandoned) {
        guard plan.has(.restore) else { return }
        try await SwarmRestore(site: site).play(beside: applications)
        forgetAcceptances()
        applications.start()
        await work(upTo: 1_000)
    }

    /// A promoted or restored queue may lack the latest of them.
    private func forgetAcceptances() {
        site.swarm.accepted.suspend()
        site.swarm.accepted.resume(at: site.now)
    }

    // MARK: Long times

    /// Moves all clocks on, and lets the nodes do the work that has become due.
    private func skip(_ nanoseconds: Int64) async throws(Abandoned) {
        if !sites.allSatisfy(\.hasRecovered) { try await awaitRecovery() }
        site.world.narrate("\(nanoseconds / .seconds(60)) minutes pass")
        plan.simulation.skip(nanoseconds)
        await site.client.loop.sleep(nanoseconds: .milliseconds(1))
        await site.client.loop.sleep(nanoseconds: .seconds(2))
    }

    private func passQuietly(_ spans: [Int64]) async throws(Abandoned) {
        try await applications.producer.stall()
        for span in spans { try await skip(span) }
        SwarmFeature.quietDays.mark.hit()
        applications.producer.isStalled = false
    }

    /// Each day has a round, an audit, and a few seconds of work in each hour.
    private func play(days: Int, with acts: [Mistake]) async throws(Abandoned) {
        var expiry = ExpiryAudit()
        for day in 0..<days {
            let faults: ClusterFaults = day < UsageSeries.restartDays ? .ofSwarm : .sparingProcesses
            // All weeks have the same acts, so that their sizes compare.
            try await playRound(acts.dropFirst(day % 7).first, faults: faults)
            try await expiry.leaveState(at: site)
            applications.start()
            let today = site.day
            while site.day == today { try await skip(Self.hour) }
            try await awaitRecovery()
            try await audit()
            for site in sites { try await expiry.check(site) }
            site.swarm.ledger.forgetExpired(at: site.now)
            site.swarm.copied.formIntersection(site.swarm.ledger.entries.keys)
            let entries = site.swarm.ledger.entries
            site.swarm.accepted.forget { entries[$0.id] == nil }
            usage.sample(sites)
            site.world.narrate(usage.lines.last ?? "")
        }
        if let growth = usage.growth { throw site.fail(.unboundedGrowth, growth) }
    }
}
