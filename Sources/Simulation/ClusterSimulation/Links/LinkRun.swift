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
    private let watcher: MirrorWatcher
    private let writer: EarlyWriter
    /// The clients that change the source, and those that run on the target until the promotion.
    private var changers: [Flag] = []
    private var watchers: [Flag] = []
    private var story: [String] = []
    private var episodes = 0

    private init(_ plan: LinkPlan, tell: ((String) -> Void)?) {
        self.plan = plan
        let clients = SimulatedPlatform(plan.simulation, host: "clients")
        source = LinkSite(plan.sourceShape, of: plan, clients: clients)
        target = LinkSite(plan.targetShape, of: plan, clients: clients)
        between = SiteFaults(between: source.world, and: target.world)
        link = LinkOperator(on: target, from: source)
        changes = SourceChanges(plan, at: source, for: link)
        watcher = MirrorWatcher(plan, on: link, from: source)
        writer = EarlyWriter(on: link)
        for site in sites {
            site.world.onTell = { [unowned self, name = site.world.shape.site ?? ""] in
                tell?("\(name) \($0)")
                story = story.suffix(Self.storyLength - 1) + ["\(name) \($0)"]
            }
        }
    }

    /// Plays a run to its end; `tell` hears what happens, as it happens.
    package static func play(_ plan: ClusterPlan, tell: ((String) -> Void)? = nil) -> ClusterOutcome
    {
        play(plan, tell: tell) { _, _ in }
    }

    /// `script` may start more clients on the source and the target, before their nodes start.
    static func play(
        _ plan: ClusterPlan,
        tell: ((String) -> Void)? = nil,
        script: (_ source: LinkSite, _ target: LinkSite) -> Void
    ) -> ClusterOutcome {
        Logger.configure(level: tell == nil ? .error : .warning, format: .text)
        PlantedClusterBug.plant(plan.plant)
        CoverageMark.startCounting()
        let run = LinkRun(LinkPlan(plan), tell: tell)
        CoverageMark.watch { mark, a, b in
            for site in run.sites { site.troubles.last?.met(mark, a, b) }
        }
        defer { CoverageMark.watch(nil) }
        script(run.source, run.target)
        // What got stuck is among the violations.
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

    private func mend() throws(Stuck) {
        between.mend()
        for site in sites { site.mend() }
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
            link.site.world.tell(status?.text ?? "no status")
            throw error
        }
    }

    // MARK: Mirroring

    private func mirror() throws(Stuck) {
        source.world.tell(
            "\(plan.cutOver), reverses \(plan.reverses), may outrun \(plan.mayOutrun), rate"
                + " \(plan.bytesPerSecond ?? 0), promotes early \(plan.promotesEarly)"
        )
        for node in sites.flatMap(\.world.nodes) { node.start() }
        for site in sites { try site.bringUp() }
        try source.perform("topics are created") { await self.changes.createTopics() }
        source.startClients()
        pass(.milliseconds(Int64(source.world.generator.below(1_500))))
        try source.perform("records are deleted") { await self.changes.deleteSomeRecords() }
        try target.perform("the link is created") {
            await self.link.create(bytesPerSecond: self.plan.bytesPerSecond)
        }
        try target.wait("the topics are mirrored") {
            target.world.nodes.allSatisfy { node in
                plan.topics.allSatisfy { node.image.topic($0.name) != nil }
            }
        }
        changers = [
            source.start { await self.changes.addLateTopic() },
            source.start { await self.changes.commitAnyOffsets() },
            source.start { await self.changes.deleteRecordsAtTimes() },
        ]
        target.start { await self.link.pauseAtTimes() }
        watchers = [
            target.start { await self.writer.run() },
            target.start { await self.watcher.watchPositions() },
        ]
        for place in plan.topics.flatMap(\.places) {
            target.start { await self.watcher.consume(place) }
        }
        beginFaults()
        pass(.seconds(plan.run.seconds))
        link.stopPausing()
    }

    // MARK: The cut-over

    private func cutOver() throws(Stuck) -> CutOverAudit {
        switch plan.cutOver {
        case .promotion, .failoverFromIdle:
            try mend()
            try stopSource()
            if plan.cutOver == .promotion, plan.bytesPerSecond == nil { try awaitConvergence() }
            let before = try describeSource()
            try promote()
            for line in try describeSource() where !before.contains(line) {
                source.world.report(.wrongAnswer, "the promotion has changed the source: \(line)")
            }
        case .failoverFromBusy, .failoverFromUnreachable:
            if plan.cutOver == .failoverFromUnreachable { between.separate() }
            try promote()
            try stopSource()
        }
        return try audit(against: try read(source))
    }

    private func stopSource() throws(Stuck) {
        // No producer is added after this.
        try wait("the late topic is done", for: changers[0], on: link)
        try source.stopClients()
        try source.wait("the source is left alone") { changers.allSatisfy(\.isSet) }
    }

    /// The log starts follow also while nothing is written.
    private func awaitConvergence() throws(Stuck) {
        let names = plan.topics.map(\.name) + [LinkPlan.lateTopic]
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
        // Topics that share transactions go together.
        let first = plan.topics.filter(\.isTransactional).map(\.name)
        let isSplit = !first.isEmpty && target.world.generator.chance(1, in: 4)
        let promoted = target.start {
            if isSplit { await self.link.promote(first, isForced: isForced) }
            await self.link.promote(isForced: isForced)
        }
        if plan.cutOver == .promotion {
            // A request takes a second, and faults from its beginning on mostly have it refused.
            pass(.milliseconds(Int64(target.world.generator.below(2_000))), until: promoted)
            beginFaults()
        }
        pass(.seconds(LinkPlan.cutOverSeconds), until: promoted)
        if plan.cutOver != .failoverFromUnreachable { between.mend() }
        for site in sites { site.mend() }
        for site in sites { try site.bringUp() }
        try wait("the topics are promoted", for: promoted, on: link)
        between.mend()
        pass(.milliseconds(300))
        (writer.isEnding, watcher.isEnding) = (true, true)
        try target.wait("the watchers are done") { watchers.allSatisfy(\.isSet) }
    }

    private func read(_ site: LinkSite, topics names: [String]? = nil) throws(Stuck) -> SiteContent
    {
        let topics = (site.image?.sortedTopics ?? []).filter {
            names?.contains($0.name) ?? !$0.isInternal
        }
        let reader = SiteReader("auditor", in: site.world)
        let groups = plan.movingGroups + [LinkPlan.roamingGroup]
        return try site.perform("everything is read") {
            SiteContent(
                replicas: await reader.replicas(of: topics),
                positions: await reader.allPositions(of: groups)
            )
        }
    }

    /// The source's topics, configurations, ends and positions, in lines.
    private func describeSource() throws(Stuck) -> [String] {
        try source.awaitEqualReplicas()
        let topics = (source.image?.sortedTopics ?? []).filter { !$0.isInternal }
        let reader = SiteReader("auditor", in: source.world)
        let groups = plan.movingGroups + [LinkPlan.roamingGroup]
        return try source.perform("the source is described") {
            var lines = ["\(topics.map(\.name))", "\(await reader.allPositions(of: groups))"]
            for topic in topics {
                lines.append("\(topic.name) \(topic.configs.sorted { $0.key < $1.key })")
                for place in topic.places {
                    let end = await reader.insist { await reader.end(of: place) }
                    lines.append("\(place) ends at \(end)")
                }
            }
            return lines
        }
    }

    private func audit(against content: SiteContent) throws(Stuck) -> CutOverAudit {
        try target.awaitEqualReplicas()
        let status = try target.perform("the status is read") { await self.link.status() }
        let topics = link.topics.compactMap(PromotedTopic.init)
        let mirrored = try read(target, topics: topics.map(\.topic.name))
        let audit = CutOverAudit(plan: plan, source: content, target: mirrored, topics: topics)
        let (world, history) = (target.world, source.world.history)
        world.add(audit.checkPromotions() + audit.check(status: status ?? .null))
        world.add(audit.check(failures: link.failures) + audit.checkPositions(after: history))
        for position in mirrored.positions {
            watcher.see(position, end: audit.promotionOffset(of: position.place))
        }
        for (place, offset) in writer.accepted
        where offset < audit.promotionOffset(of: place) ?? .max {
            world.report(.wrongPromotion, "\(place) took a write at \(offset), among its source's")
        }
        // Until the cut-over, a mirror is one more replica of its source.
        let reads = world.history.filter {
            $0.isOfMirrorConsumer && $0.time < watcher.cutOverAt ?? 0
        }
        world.add(audit.check(history.merged(with: reads), endingWith: content))
        return audit
    }

    // MARK: After the cut-over

    private func goOn(after audit: CutOverAudit) throws(Stuck) {
        let prehistory = audit.prehistory(of: source.world.history)
        let names = audit.topics.map(\.topic.name)
        for id in audit.mirroredProducers {
            target.world.producerStarted("a producer of the source", id: id)
        }
        target.startClients()
        target.startConsumers()
        // They may be moved aside, which takes their replicas away as a deletion does.
        for topic in audit.topics where topic.result.isForced {
            source.world.deletes(topic.topic.name)
        }
        let back = LinkOperator(on: source, from: target)
        let rejoined =
            plan.reverses
            ? source.start { [topics = audit.topics] in await back.rejoin(topics) } : nil
        beginFaults()
        pass(.seconds(plan.run.seconds) / 2)
        try mend()
        try target.stopClients()
        let content = try read(target, topics: names)
        let history = target.world.history.filter { !$0.isOfMirrorConsumer }
        target.world.add(audit.check(prehistory + history, endingWith: content))
        guard let rejoined else { return }
        try wait("the source's topics rejoin", for: rejoined, on: back)
        try checkReversal(by: back, of: names, to: content, after: audit)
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
        for (topic, reason) in back.failures.sorted(by: { $0.key < $1.key }) {
            world.report(.wrongAnswer, "\(topic) has failed without cause: \(reason)")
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
        let wanted = content.positions.filter { $0.group != LinkPlan.roamingGroup }
        try source.perform("the positions follow back") { [groups = plan.movingGroups] in
            for place in content.places { await writer.write(to: place) }
            while !PositionLedger.checkRepeats(await reader.allPositions(of: groups), of: wanted)
                .isEmpty
            {
                await reader.client.pause(upTo: .seconds(1))
            }
        }
        let mirrored = try read(source, topics: names)
        for place in content.places {
            for checker in content.checkers(of: place, in: mirrored, plan) {
                world.add(checker.checkBatches(below: content.end(of: place)))
            }
        }
        for position in mirrored.positions where position.group != LinkPlan.roamingGroup {
            watcher.see(position, end: content.end(of: position.place))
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
            outcome.topics += world.counts.topics
            outcome.leaders += world.counts.reigns
            outcome.answered += world.counts.answered
        }
        let counts = sites.flatMap(\.troubles).flatMap(\.counts) + between.made.map { ($0.text, 1) }
        outcome.troubles = plan.faults.list.map(\.text)
            .map { name in (name, counts.filter { $0.0 == name }.reduce(0) { $0 + $1.1 }) }
            .filter { $0.1 > 0 }
        (outcome.faults, outcome.episodes, outcome.lastEvents) = (plan.faults, episodes, story)
        (outcome.trace, outcome.steps) = (plan.simulation.trace.description, plan.simulation.steps)
        outcome.time = plan.simulation.clock.monotonicNanoseconds
        outcome.marks =
            (CoverageMark.mirroringMarks + CoverageMark.linksMarks + CoverageMark.simulatorMarks)
            .map {
                ($0, $0.count)
            }
        return outcome
    }
}
