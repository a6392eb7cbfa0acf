import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Links
import Mirroring
import Platform
import Simulator

/// One run of two clusters: a link copies the first under faults, the second takes over, and its
/// clients go on there.
package final class LinkRun: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private typealias Stuck = LinkSite.Stuck

    private static let storyLength = 60

    private let plan: LinkPlan
    private let source: LinkSite
    private let target: LinkSite
    private let between: SiteFaults
    private let link: LinkOperator
    private let changes: SourceChanges
    private let rules: RuleChanges
    private let watcher: MirrorWatcher
    private let writer: EarlyWriter
    /// The clients that change the source, and those that run on the target until the promotion.
    private var changers: [Flag] = []
    private var watchers: [Flag] = []
    private var lateTopicIsDone = Flag()
    /// The source's history up to its setback.
    private var lostHistory: [HistoryEvent]?
    private var story: [String] = []
    private var episodes = 0

    private init(_ plan: LinkPlan, narrate: ((String) -> Void)?) {
        self.plan = plan
        let clients = SimulatedPlatform(plan.simulation, host: "clients")
        source = LinkSite(plan.sourceShape, of: plan, clients: clients)
        target = LinkSite(plan.targetShape, of: plan, clients: clients)
        between = SiteFaults(between: source.world, and: target.world)
        link = LinkOperator(on: target, from: source)
        changes = SourceChanges(plan, at: source, for: link)
        rules = RuleChanges(at: source)
        watcher = MirrorWatcher(plan, on: link, from: source)
        writer = EarlyWriter(on: link)
        for site in sites {
            site.world.onNarrate = { [unowned self, name = site.world.shape.site ?? ""] in
                narrate?("\(name) \($0)")
                story = story.suffix(Self.storyLength - 1) + ["\(name) \($0)"]
            }
        }
    }

    /// Plays a run to its end; `narrate` receives each event as it happens.
    package static func play(
        _ plan: ClusterPlan,
        narrate: ((String) -> Void)? = nil
    ) -> ClusterOutcome {
        play(plan, narrate: narrate) { _, _ in }
    }

    /// `script` may start more clients on the source and the target, before their nodes start.
    static func play(
        _ plan: ClusterPlan,
        narrate: ((String) -> Void)? = nil,
        script: (_ source: LinkSite, _ target: LinkSite) -> Void
    ) -> ClusterOutcome {
        Logger.configure(level: narrate == nil ? .error : .warning, format: .text)
        PlantedClusterBug.plant(plan.plant)
        CoverageMark.startCounting()
        let run = LinkRun(LinkPlan(plan), narrate: narrate)
        CoverageMark.watch { mark, a, b in
            for site in run.sites { site.injectors.last?.met(mark, a, b) }
        }
        defer { CoverageMark.watch(nil) }
        script(run.source, run.target)
        // The step that got stuck is already among the violations.
        try? run.play()
        for node in run.sites.flatMap(\.world.nodes) { node.platform?.end() }
        return run.outcome
    }

    private var sites: [LinkSite] { [source, target] }
    private var hasViolations: Bool { sites.contains { !$0.world.violations.isEmpty } }

    private func play() throws(Stuck) {
        try mirror()
        let audit = try cutOver()
        guard !hasViolations else { return }
        try goOn(after: audit)
    }

    // MARK: Faults

    private func beginFaults() {
        episodes += 1
        for site in sites { site.beginFaults() }
        between.begin()
    }

    private func heal() throws(Stuck) {
        between.heal()
        for site in sites { site.heal() }
        for site in sites { try site.bringUp() }
    }

    private func pass(_ nanoseconds: Int64, until flag: Flag? = nil) {
        _ = plan.simulation.run(for: nanoseconds) { flag?.isSet == true }
    }

    /// Says what the link waits for, if it gets stuck.
    private func wait(_ what: String, for flag: Flag, on link: LinkOperator) throws(Stuck) {
        do {
            try link.site.wait(what) { flag.isSet }
        } catch {
            let status = try link.site.perform("the status is read") { await link.status() }
            link.site.world.narrate(status?.text ?? "no status")
            throw error
        }
    }

    // MARK: Mirroring

    private func mirror() throws(Stuck) {
        source.world.narrate(
            "\(plan.cutOver), reverses \(plan.reverses), may outrun \(plan.mayOutrun), rate"
                + " \(plan.bytesPerSecond ?? 0), promotes early \(plan.promotesEarly),"
                + " setback \(plan.setback), trial \(plan.hasTrial), topics \(plan.firstTopics)"
        )
        for node in sites.flatMap(\.world.nodes) { node.start() }
        for site in sites { try site.bringUp() }
        try source.perform("topics are created") { await self.changes.createTopics() }
        try target.perform("a name is taken") {
            await self.changes.createTakenTopic(on: self.target)
        }
        source.startClients()
        if plan.run.isSecured == true { changers.append(source.start { await self.rules.run() }) }
        pass(.milliseconds(Int64(source.world.generator.below(1_500))))
        try source.perform("records are deleted") { await self.changes.deleteSomeRecords() }
        try target.perform("the link is created") {
            await self.link.create(bytesPerSecond: self.plan.bytesPerSecond)
        }
        try target.wait("the topics and the share groups' configurations are mirrored", seconds: 20)
        {
            target.world.nodes.allSatisfy { node in
                plan.firstTopics.allSatisfy { node.image.topic($0) != nil }
                    && (source.world.shares?.groups ?? []).allSatisfy {
                        !node.image.configs(of: .group($0.rules.group)).isEmpty
                    }
            }
        }
        lateTopicIsDone = source.start { await self.changes.addLateTopic() }
        changers += [
            source.start { await self.changes.commitAnyOffsets(of: LinkPlan.roamingGroup) },
            source.start { await self.changes.commitAnyOffsets(of: LinkPlan.trialGroup) },
            source.start { await self.changes.createTakenTopic(on: self.source) },
            source.start { await self.changes.changeShareGroupAtTimes() },
            target.start { await self.changes.runTrialJob() },
            source.start { await self.changes.deleteRecordsAtTimes() },
        ]
        target.start { await self.link.pauseAtTimes() }
        watchers = [
            target.start { await self.writer.run() },
            target.start { await self.watcher.watchPositions() },
        ]
        for partition in plan.topics.flatMap(\.topicPartitions) {
            target.start { await self.watcher.consume(partition) }
        }
        beginFaults()
        pass(.seconds(plan.run.seconds))
        link.stopPausing()
    }

    // MARK: The cut-over

    private func cutOver() throws(Stuck) -> CutOverAudit {
        var lost: SiteContent?
        switch plan.cutOver {
        case .promotion, .failoverFromIdle:
            // Without faults they would settle every job.
            if plan.setback == .never { source.shares?.dismissWorkers() }
            try heal()
            if plan.setback == .never { try prepareSource() } else { lost = try setSourceBack() }
            let before = try source.describe()
            try promote()
            for line in try source.describe() where !before.contains(line) {
                source.world.report(.wrongResponse, "the promotion has changed the source: \(line)")
            }
        case .failoverFromBusy, .failoverFromUnreachable:
            if plan.cutOver == .failoverFromUnreachable { between.separate() }
            try promote()
            try stopSource()
        }
        return try audit(against: try source.read(), lost: lost)
    }

    private func prepareSource() throws(Stuck) {
        try stopSource()
        if plan.failsOverInSync {
            try awaitConvergence()
            pass(.milliseconds(3 * (plan.targetShape.linkSyncMilliseconds?.rawValue ?? 0)))
        }
        guard plan.cutOver == .promotion else { return }
        // Otherwise the promotion itself must bring what the last round has not.
        if plan.bytesPerSecond == nil, source.world.generator.chance(1, in: 2) {
            try awaitConvergence()
        }
        guard plan.run.isSecured == true, source.world.generator.chance(2, in: 3) else { return }
        try source.perform("the writers are fenced") {
            await self.rules.fence(self.plan.topics.map(\.name))
        }
    }

    /// Returns what the source held before it went back.
    private func setSourceBack() throws(Stuck) -> SiteContent {
        try wait("the late topic is done", for: lateTopicIsDone, on: link)
        let setback = try SourceSetback(backingUp: source)
        pass(.milliseconds(Int64(source.world.generator.below(2_500))))
        try stopSource()
        watcher.stopConsumers()
        let lost = try source.read()
        lostHistory = source.world.history
        // A regrown log is harder for the link to detect than a shorter one.
        if source.world.generator.chance(1, in: 2) { between.separate() }
        watcher.hasSetback = true
        try setback.goBack()
        // It ends the transactions and the locks that the backup has.
        try source.stopClients(settlingJobs: false)
        try source.perform("other records are written") { [plan, target] in
            await setback.writeOtherRecords(to: plan.plainPartitions, past: target)
        }
        between.heal()
        try target.perform("the link is resumed") { await self.link.resume() }
        for isRetry in [false, true] {
            if isRetry {
                try target.perform("topics are resumed") { await self.link.resumeFailed() }
            }
            pass(.milliseconds(Int64(target.world.generator.below(4_000))))
        }
        return lost
    }

    private func stopSource() throws(Stuck) {
        // No producer is added after this.
        try wait("the late topic is done", for: lateTopicIsDone, on: link)
        try source.stopClients(settlingJobs: false)
        try source.wait("the source is left alone") { changers.allSatisfy(\.isSet) }
    }

    /// The log starts follow also while nothing is written.
    private func awaitConvergence() throws(Stuck) {
        let names = plan.firstTopics + [LinkPlan.lateTopic]
        for isDeleted in [false, true] {
            if isDeleted {
                try source.perform("records are deleted") { await self.changes.deleteSomeRecords() }
            }
            let converged = target.start { await self.watcher.awaitConvergence(of: names) }
            try wait("the mirrors have the source's ends and starts", for: converged, on: link)
        }
    }

    /// The clusters stay apart until it is done, if they are.
    private func promote() throws(Stuck) {
        watcher.stopConsumers()
        let isForced = plan.cutOver != .promotion
        let first = plan.transactionalTopics
        let isSplit = !first.isEmpty && target.world.generator.chance(1, in: 4)
        let promoted = target.start {
            if isSplit { await self.link.promote(first, isForced: isForced) }
            await self.link.promote(isForced: isForced)
        }
        if plan.cutOver == .promotion {
            // A request takes a second, and faults from its very beginning would mostly get it
            // refused.
            pass(.milliseconds(Int64(target.world.generator.below(2_000))), until: promoted)
            beginFaults()
        }
        pass(.seconds(LinkPlan.cutOverSeconds), until: promoted)
        if plan.cutOver != .failoverFromUnreachable { between.heal() }
        for site in sites { site.heal() }
        for site in sites { try site.bringUp() }
        try wait("the topics are promoted", for: promoted, on: link)
        between.heal()
        pass(.milliseconds(300))
        (writer.isEnding, watcher.isEnding) = (true, true)
        try target.wait("the watchers are done") { watchers.allSatisfy(\.isSet) }
    }

    private func audit(
        against content: SiteContent,
        lost: SiteContent?
    ) throws(Stuck) -> CutOverAudit {
        try target.awaitEqualReplicas()
        let status = try target.perform("the status is read") { await self.link.status() }
        let topics = link.topics.compactMap(PromotedTopic.init)
        let mirrored = try target.read(topics: topics.map(\.topic.name))
        let audit = CutOverAudit(
            plan: plan,
            source: content,
            lostSource: lost,
            target: mirrored,
            topics: topics
        )
        let (world, history) = (target.world, lostHistory ?? source.world.history)
        world.add(audit.checkPromotions() + audit.check(status: status ?? .null))
        world.add(audit.check(failures: link.failures) + audit.checkPositions(after: history))
        world.add(audit.checkInputs(of: history, blindDeletions: changes.blindDeletions))
        world.add(try compareStates(after: audit))
        for position in mirrored.positions {
            watcher.see(position, end: audit.promotionOffset(of: position.topicPartition))
        }
        for (partition, offset) in writer.accepted
        where offset < audit.promotionOffset(of: partition) ?? .max {
            world.report(
                .wrongPromotion,
                "\(partition) took a write at \(offset), among its source's"
            )
        }
        // Until the cut-over, a mirror is one more replica of its source.
        let reads = world.history.filter {
            $0.isOfMirrorConsumer && $0.time < watcher.cutOverAt ?? 0
        }
        world.add(audit.check(history.merged(with: reads), endingWith: lost ?? content))
        return audit
    }

    private func compareStates(after audit: CutOverAudit) throws(Stuck) -> [HistoryViolation] {
        guard audit.isPlanned || plan.failsOverInSync else { return [] }
        let own = (source.image?.sortedTopics ?? []).filter { !$0.isInternal }
        let (theirs, ours) = try target.perform("both clusters' state is read") { [self] in
            (
                await SiteState.read(source, of: plan, topics: own, ignoring: rules.fenceAcls),
                await SiteState.read(target, of: plan, topics: audit.topics.map(\.topic))
            )
        }
        guard audit.isPlanned else { return theirs.checkSkips(in: ours, listed: link.listed) }
        CoverageMark.statesCompared.hit()
        if audit.lostSource != nil { CoverageMark.promotedAfterSetback.hit() }
        return theirs.check(carriedTo: ours, listed: link.listed, accepted: link.accepted)
    }

    // MARK: After the cut-over

    private func goOn(after audit: CutOverAudit) throws(Stuck) {
        let prehistory = audit.prehistory(of: source.world.history)
        let names = audit.topics.map(\.topic.name)
        for id in audit.mirroredProducers {
            target.world.producerStarted("a producer of the source", id: id)
        }
        handOverWorkloads(after: audit)
        target.startClients()
        target.startConsumers()
        // They may be moved aside, which takes their replicas away as a deletion does.
        for topic in audit.topics where topic.result.isForced {
            source.world.deletes(topic.topic.name)
        }
        let back = LinkOperator(on: source, from: target)
        // The registry's topic is never moved aside, and a failover may have left schemas in it.
        let returning = audit.topics.filter { !$0.topic.holdsSchemas || !$0.result.isForced }
        let rejoined = plan.reverses ? source.start { await back.rejoin(returning) } : nil
        beginFaults()
        pass(.seconds(plan.run.seconds) / 2)
        try heal()
        if let registry = target.registry {
            try target.perform("every node registers, and lists the same schemas") { [target] in
                target.world.areProducersEnding = true
                await registry.awaitConvergence(of: target.world.nodes)
            }
        }
        try target.stopClients(settlingJobs: true)
        let content = try target.read(topics: names)
        target.shares?.check(audit.ending([], with: content))
        let history = target.world.history.filter { !$0.isOfMirrorConsumer }
        target.world.add(audit.check(prehistory + history, endingWith: content))
        guard let rejoined else { return }
        try wait("the source's topics rejoin", for: rejoined, on: back)
        try checkReversal(by: back, of: returning.map(\.topic.name), to: content, after: audit)
    }

    /// The target's queues and registry are judged by what the source's clients have seen.
    private func handOverWorkloads(after audit: CutOverAudit) {
        // The source's clocks have set the times at which jobs are due.
        target.world.clocks = max(target.world.clocks, source.world.clocks)
        if let old = source.shares {
            target.shares?.takeOver(from: old, ends: audit.ends, isPlanned: audit.isSeamless)
        }
        // A source that starts from a copy of its disks cannot know which ids it has lost, and the
        // target skips ids only if the registry's own topic has failed over.
        let skipsIDs = audit.topics.contains { $0.topic.holdsSchemas && $0.result.isForced }
        guard let old = source.registry, plan.setback != .oldDisks || skipsIDs else { return }
        target.registry?.takeOver(from: old, isPlanned: audit.isSeamless)
    }

    /// The old source has the new one's records and positions, and takes no writes.
    private func checkReversal(
        by back: LinkOperator,
        of names: [String],
        to content: SiteContent,
        after audit: CutOverAudit
    ) throws(Stuck) {
        let (world, watcher) = (source.world, MirrorWatcher(plan, on: back, from: target))
        let converged = source.start { await watcher.awaitConvergence(of: names) }
        try wait("the old source has the new one's ends and starts", for: converged, on: back)
        for (topic, failure) in back.failures.sorted(by: { $0.key < $1.key }) {
            world.report(.wrongResponse, "\(topic) has failed without cause: \(failure.reason)")
        }
        guard !hasViolations else { return }
        for topic in audit.topics where !topic.result.isForced {
            guard source.image?.topic(topic.topic.name)?.id != topic.sourceTopicID else { continue }
            world.report(
                .wrongPromotion,
                "\(topic.topic.name) is copied anew after a planned switch"
            )
        }
        let (reader, writer) = (SiteReader("auditor", in: world), EarlyWriter(on: back))
        let wanted = content.positions.filter { plan.movingGroups.contains($0.group) }
        let partitions = content.topicPartitions.filter { names.contains($0.topic) }
        try source.perform("the positions follow back") { [source, groups = plan.movingGroups] in
            for partition in partitions where source.isRecorded(partition) {
                await writer.write(to: partition)
            }
            while !PositionLedger.checkRepeats(await reader.allPositions(of: groups), of: wanted)
                .isEmpty
            {
                await reader.client.pause(upTo: .seconds(1))
            }
        }
        let mirrored = try source.read(topics: names)
        for partition in partitions {
            for checker in content.checkers(of: partition, in: mirrored, plan) {
                world.add(checker.checkBatches(below: content.end(of: partition)))
            }
        }
        for position in mirrored.positions where plan.movingGroups.contains(position.group) {
            watcher.see(position, end: content.end(of: position.topicPartition))
        }
    }

    // MARK: The outcome

    private var outcome: ClusterOutcome {
        var outcome = ClusterOutcome()
        for world in sites.map(\.world) {
            outcome.violations += world.violations.map(\.description)
            outcome.produced += HistoryChecker.records(world.history)
            outcome.acknowledged += world.counts.acknowledged
            outcome.polled += world.counts.polled
            outcome.commits += world.counts.commits
            outcome.transactions += world.counts.transactions
            outcome.deliveries += world.counts.deliveries
            outcome.schemas += world.counts.schemas
            outcome.topics += world.counts.topics
            outcome.leaders += world.counts.leaderEpochs
            outcome.responseCount += world.counts.responseCount
        }
        let counts =
            sites.flatMap(\.injectors).flatMap(\.counts) + between.made.map { ($0.text, 1) }
        outcome.faultCounts = plan.faults.list.map(\.text)
            .map { name in (name, counts.filter { $0.0 == name }.reduce(0) { $0 + $1.1 }) }
            .filter { $0.1 > 0 }
        (outcome.faults, outcome.episodes, outcome.lastEvents) = (plan.faults, episodes, story)
        (outcome.trace, outcome.steps) = (plan.simulation.trace.description, plan.simulation.steps)
        outcome.time = plan.simulation.clock.monotonicNanoseconds
        let marks: [[CoverageMark]] = [
            CoverageMark.mirroringMarks, CoverageMark.linksMarks, CoverageMark.linkRunMarks,
            CoverageMark.simulatorMarks,
        ]
        outcome.marks = marks.joined().map { ($0, $0.count) }
        return outcome
    }
}
