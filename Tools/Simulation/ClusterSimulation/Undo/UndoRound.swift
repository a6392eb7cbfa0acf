import ClusterMetadata
import KafkaHistory
import KafkaWire
import Platform
import Simulator
import Undo

/// One mistake of the operator on a topic of its own: the act, what clients then see, and its undo
/// or its purge.
///
/// A request without a response may take effect at any later time, also after the undo. So the
/// invariant is not that an undo restores the ledger, but that undoing all listed acts does.
final class UndoRound: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    enum Mistake: String, CaseIterable {
        case deleteTopic = "delete-topic"
        case deleteRecords = "delete-records"
        case shortenRetention = "shorten-retention"
        case enableCompaction = "enable-compaction"
        case resetOffsets = "reset-offsets"
        case deleteOffsets = "delete-offsets"
        case deleteGroup = "delete-group"

        var isOfGroup: Bool { [.resetOffsets, .deleteOffsets, .deleteGroup].contains(self) }
        var movesStart: Bool { self == .deleteRecords || self == .shortenRetention }
    }

    private enum Stage {
        case kept
        /// An undo has begun whose plan reported nothing missing.
        case guaranteed
        /// `erased` are the values that no file and no object may hold in the end.
        case purged(erased: Set<String>)
    }

    private let mistake: Mistake
    private let topic: LedgerTopic
    private let configs: [CompactionPlan.Config]
    private let requests: UndoRequests
    private let calls: UndoCalls
    private let topicID: KafkaUUID
    /// The names that its acts may be listed under.
    private var names: [String]
    /// The topic that has taken the name of the deleted one.
    private var successor: LedgerTopic?
    private var stage = Stage.kept
    private var purgedActs: Set<Int64> = []
    /// By partition, the log starts that clients saw after the act.
    private var starts: [Int64]
    private var actedAt: Int64 = 0
    /// Whether one act holds all that is destroyed, and no other can follow.
    private var isOneAct = true
    private var acceptsMissing: Bool
    private let prefersOtherName: Bool

    private var client: SimulatedClient { requests.client }
    private var world: ClusterWorld { client.world }
    private var otherName: String { topic.name + "-back" }

    init(
        _ mistake: Mistake,
        on name: String,
        configs: [CompactionPlan.Config],
        _ requests: UndoRequests
    ) async throws(Abandoned) {
        let client = requests.client
        (self.mistake, self.configs, self.requests) = (mistake, configs, requests)
        calls = UndoCalls(client: client)
        acceptsMissing = client.generator.chance(1, in: 3)
        prefersOtherName = client.generator.chance(1, in: 3)
        let partitions = 1 + client.generator.below(2)
        topic = try await LedgerTopic(name, partitions: partitions, configs: configs, requests)
        (topicID, names) = (topic.ledger.id, [name])
        starts = Array(repeating: 0, count: partitions)
    }

    func play(mayPurge: Bool) async throws(Abandoned) {
        try await topic.write(batches: 6)
        try await topic.commit()
        // Time for segments to be written and uploaded.
        await client.pause(upTo: .milliseconds(client.generator.chance(1, in: 2) ? 20 : 1_000))
        let purges = mayPurge && client.generator.chance(1, in: 5)
        actedAt = world.simulation.clock.now
        world.narrate("the operator makes the mistake \(mistake.rawValue) on \(topic.name)")
        try await act(awaitsEffect: purges || client.generator.chance(3, in: 4))
        CoverageMark.made(mistake).hit()
        await client.pause(upTo: .milliseconds(client.generator.chance(1, in: 3) ? 20 : 2_500))
        guard !purges else { return try await purge() }
        if mistake.movesStart, client.generator.chance(1, in: 4) {
            isOneAct = false
            try await deleteTopic(reusingName: false)
        }
        guard let listed = try await undo(onAllReplicas: false) else {
            return CoverageMark.actWasFinal.hit()
        }
        world.narrate("\(topic.name) is whole again as \(listed.name)")
        CoverageMark.undone(mistake).hit()
        if listed.name != topic.name { CoverageMark.undoneUnderOtherName.hit() }
        if configs.contains(where: { $0.name == "remote.storage.enable" }) {
            CoverageMark.undoneTiered.hit()
        }
        if isOneAct { try await topic.write(batches: 1) }
    }

    /// Whether the act may have expired, or have yielded to a full disk.
    private var mayBeFinal: Bool {
        if case .guaranteed = stage { return false }
        // A node that is cut off asks for the yield later.
        if let full = world.diskFullUntil, actedAt < full + .seconds(15) { return true }
        guard let retention = world.shape.undoRetention else { return false }
        let age = world.simulation.clock.now - actedAt
        return world.clocks != .right || age >= .milliseconds(retention)
    }

    // MARK: The act

    private func act(awaitsEffect: Bool) async throws(Abandoned) {
        switch mistake {
        case .deleteTopic: try await deleteTopic(reusingName: client.generator.chance(1, in: 2))
        case .deleteRecords: try await deleteRecords()
        case .shortenRetention:
            // Nothing expires by time while no majority of the clocks agrees.
            let isByTime = !world.faults.contains(.clocks) && client.generator.chance(1, in: 2)
            try await configure(isByTime ? ("retention.ms", "7") : ("retention.bytes", "1"))
            guard awaitsEffect else { break }
            // Retention by size drops only segments, and an idle log may be in memory alone.
            if !isByTime { try await configure(("segment.ms", "300")) }
            try await awaitStarts(atLeast: starts.map { _ in 1 }, isBySize: !isByTime)
        case .enableCompaction:
            try await configure(("cleanup.policy", "compact"))
            if awaitsEffect { try await awaitCompaction() }
        case .resetOffsets, .deleteOffsets, .deleteGroup: try await changePositions()
        }
        // The act keeps also what is written after it.
        if mistake != .deleteTopic, client.generator.chance(1, in: 2) {
            try await topic.write(batches: 2)
        }
    }

    /// Notes that a request without success may be a second act.
    private func note(_ isCompleted: Bool) -> Bool {
        if !isCompleted { isOneAct = false }
        return isCompleted
    }

    private func deleteTopic(reusingName: Bool) async throws(Abandoned) {
        world.deletes(topic.name)
        var isDeleted = false
        var isSent = false
        try await topic.eventually(.wrongResponse, "is gone after its deletion") {
            guard let all = await requests.topics() else { return "no node lists the topics" }
            if let kept = all.first(where: { $0.name.hasPrefix("~") }) {
                return "clients see \(kept.name)"
            }
            guard let listed = all.first(where: { $0.id == topicID }) else {
                // A node that lags may not know it yet.
                return isSent && !world.nodes.contains { $0.image.topic(topicID) != nil }
                    ? nil : "a node has it"
            }
            guard !isDeleted else { return "it is listed" }
            isSent = true
            // By name, a late request would delete the successor.
            let byID = reusingName || client.generator.chance(1, in: 2)
            isDeleted = note(await requests.delete(listed, byID: byID))
            return "its deletion has begun"
        }
        guard reusingName else { return }
        let next = try await LedgerTopic(
            topic.name,
            partitions: starts.count,
            configs: configs,
            after: topic,
            requests
        )
        successor = next
        CoverageMark.nameUsedAgain.hit()
        try await next.write(batches: 1)
        guard !next.hasOpenCommit else { return }
        try await next.eventually(.wrongResponse, "begins without positions") { listed in
            await next.difference(in: listed, positions: starts.map { _ in -1 })
        }
        try await next.commit()
    }

    private func deleteRecords() async throws(Abandoned) {
        let cuts = topic.ledger.ends.map { 1 + Int64(client.generator.below(Int($0))) }
        if cuts.count > 1 { isOneAct = false }
        for (partition, cut) in cuts.enumerated() {
            try await topic.eventually(.notConverged, "has records deleted") { listed in
                note(await requests.deleteRecords(of: partition, of: listed, before: cut))
                    ? nil : "the request fails"
            }
        }
        try await awaitStarts(atLeast: cuts)
        guard starts != cuts else { return }
        world.report(.acknowledgedRecordLost, "\(topic.name) starts at \(starts), not at \(cuts)")
    }

    private func configure(_ config: CompactionPlan.Config) async throws(Abandoned) {
        try await topic.eventually(.notConverged, "takes \(config.name)") { listed in
            note(await requests.configure(listed, config)) ? nil : "the request fails"
        }
    }

    /// Retention by size spares the newest extent, so a partition that has no other must grow.
    private func awaitStarts(
        atLeast wanted: [Int64],
        isBySize: Bool = false
    ) async throws(Abandoned) {
        let growsFrom = world.simulation.clock.now + .seconds(30)
        try await topic.eventually(.wrongResponse, "shows its new start") { listed in
            for partition in starts.indices {
                starts[partition] = await requests.start(of: partition, of: listed) ?? -1
                guard isBySize, starts[partition] == 0, world.simulation.clock.now >= growsFrom
                else { continue }
                _ = await topic.writeBatch(to: partition, of: listed)
            }
            return zip(starts, wanted).allSatisfy(>=) ? nil : "it starts at \(starts)"
        }
    }

    private func awaitCompaction() async throws(Abandoned) {
        try await topic.eventually(.notCompacted, "is compacted") { listed in
            // A clock that was far ahead postpones cleaning.
            guard world.clocks != .jumped else { return nil }
            guard let found = await requests.read(0, of: listed, on: listed.leaders[0]) else {
                return "it cannot be read"
            }
            let missing = topic.ledger.firstMissing(in: found.names, of: 0, from: 0)
            return missing == nil ? "it has all its records" : nil
        }
    }

    private func changePositions() async throws(Abandoned) {
        let (group, isReset) = (topic.group, mistake == .resetOffsets)
        let wanted = topic.ledger.ends.map { isReset ? Int64(client.generator.below(Int($0))) : -1 }
        if topic.hasOpenCommit { isOneAct = false }
        try await topic.eventually(.wrongResponse, "shows the group's new positions") { listed in
            guard let reason = await topic.difference(in: listed, positions: wanted) else {
                return nil
            }
            let isCompleted =
                switch mistake {
                case .resetOffsets: await requests.commit(wanted, of: listed, for: group)
                case .deleteOffsets: await requests.deleteOffsets(in: listed, of: group)
                default: await requests.delete(group: group)
                }
            _ = note(isCompleted)
            return reason
        }
    }

    // MARK: The undo

    /// Oldest first; `nil` without a complete list.
    private func acts() async -> [UndoCalls.Act]? {
        guard !mistake.isOfGroup else { return await calls.acts(of: .group(topic.group)) }
        var found: [UndoCalls.Act] = []
        for name in names {
            guard let acts = await calls.acts(of: .topic(name)) else { return nil }
            found += acts.filter { act in
                guard let stored = act.stored, stored.topicID == topicID else { return false }
                // Once the ledger is a copy's, a later compaction of its source is another matter.
                return topic.ledger.id == topicID || stored.keptTopicID == topic.ledger.id
            }
        }
        return found
    }

    /// Undoes the listed acts until the ledger holds; returns the topic, or `nil` if it is excused.
    private func undo(onAllReplicas: Bool) async throws(Abandoned) -> UndoRequests.Topic? {
        var whole: UndoRequests.Topic?
        let rule: HistoryViolation.Rule =
            mistake.isOfGroup ? .committedOffsetLost : .acknowledgedRecordLost
        try await topic.eventually(rule, "is whole after the undo of \(mistake.rawValue)") {
            guard let acts = await acts() else { return "its acts are not listed" }
            // The undo of a group's act is an act too, so only the first one leads back.
            if !mistake.isOfGroup, let act = acts.last { return await undo(act) }
            guard let all = await requests.topics() else { return "no node lists the topics" }
            guard let listed = all.first(where: { $0.id == topic.ledger.id }) else {
                let mayBeGone = mistake == .enableCompaction || world.isDeleted(topic.name)
                return mayBeGone && mayBeFinal ? nil : "it is not listed, and has no act"
            }
            guard let reason = await difference(in: listed, onAllReplicas: onAllReplicas) else {
                whole = listed
                return nil
            }
            if case .guaranteed = stage { return reason }
            if mistake.isOfGroup, let act = acts.first,
                await topic.difference(in: listed, positions: topic.ledger.positions) != nil
            {
                return "\(reason); \(await undo(act))"
            }
            return mayBeFinal ? await differenceOfFinal(in: listed, onAllReplicas) : reason
        }
        return whole
    }

    private func difference(in listed: UndoRequests.Topic, onAllReplicas: Bool) async -> String? {
        let all = starts.map { _ in Int64(0) }
        if let reason = await topic.difference(in: listed, from: all, onAllReplicas: onAllReplicas)
        {
            return reason
        }
        return await topic.difference(in: listed, positions: topic.ledger.positions)
    }

    /// What is missing although the act has not destroyed it.
    private func differenceOfFinal(
        in listed: UndoRequests.Topic,
        _ onAllReplicas: Bool
    ) async -> String? {
        let isUnbounded = mistake == .shortenRetention || mistake == .enableCompaction
        let from = isUnbounded ? nil : starts
        return await topic.difference(in: listed, from: from, onAllReplicas: onAllReplicas)
    }

    /// Returns a description of the undo's progress.
    private func undo(_ act: UndoCalls.Act) async -> String {
        let id = act.summary.id
        guard act.summary.state == .kept else { return "act \(id) is \(act.summary.state)" }
        var name: String?
        if let kept = act.stored?.keptTopicID {
            topic.ledger.id = kept
            // A late request may have created the topic again.
            let isTaken = world.nodes.contains { $0.image.topic(topic.name) != nil }
            if isTaken || prefersOtherName || names.count > 1 {
                (name, names) = (otherName, [topic.name, otherName])
                if world.isDeleted(topic.name) { world.deletes(otherName) }
            }
        }
        // Unless a fault explains what an undo plan reports as missing, the ledger must still hold.
        let accepts = acceptsMissing || (mayBeFinal && world.isHealed)
        switch await calls.undo(act.summary, as: name, acceptingMissing: accepts) {
        case .failed(let reason):
            // An act during an upgrade, or while a coordinator is down, cannot save the positions.
            if world.isHealed, !world.faults.isEmpty,
                reason.split(separator: ":").contains(" Not all earlier positions were saved")
            {
                acceptsMissing = true
            }
            return "the undo of act \(id) fails: \(reason)"
        case .begun(let missing):
            world.narrate("act \(id) of \(topic.name) is undone, with \(missing) missing")
            if missing.isEmpty, isOneAct { stage = .guaranteed }
            return "act \(id) was still listed"
        }
    }

    // MARK: The purge

    private func purge() async throws(Abandoned) {
        var isListed = false
        try await topic.eventually(.wrongResponse, "has its act purged") {
            guard let acts = await acts() else { return "its acts are not listed" }
            isListed = isListed || !acts.isEmpty
            purgedActs.formUnion(acts.compactMap { Int64($0.summary.id) })
            guard let act = acts.last(where: { $0.summary.state == .kept }) else {
                return isListed || mayBeFinal ? nil : "it has no act"
            }
            return "act \(act.summary.id) is kept: \(await calls.purge(act: act.summary.id))"
        }
        world.narrate("the act of \(topic.name) is purged")
        CoverageMark.actPurged.hit()
        // An act that was final already has had no purge.
        let erased = mistake == .deleteTopic ? topic.ledger.ends : starts
        stage = .purged(erased: mayBeFinal ? [] : topic.ledger.names(below: erased))
    }

    // MARK: The end

    /// Whether the purge ended while a copy of the node's disk waited to be mounted, out of its reach.
    func missedOldCopy(of node: SimulatedNode) -> Bool {
        guard !purgedActs.isEmpty, let acts = node.actsOfOldCopy else { return false }
        func hasEnded(in undo: UndoState) -> Bool {
            purgedActs.allSatisfy { $0 < undo.nextID && undo[$0] == nil }
        }
        return !acts.made.contains(where: hasEnded) && acts.mounted.contains(where: hasEnded)
    }

    /// Checks every replica once the faults are healed; returns the values that must be erased.
    func audit() async throws(Abandoned) -> Set<String> {
        if let successor {
            try await successor.eventually(.acknowledgedRecordLost, "keeps its new records") {
                listed in
                let all = successor.ledger.ends.map { _ in Int64(0) }
                let lost = await successor.difference(in: listed, from: all, onAllReplicas: true)
                if let lost { return lost }
                return await successor.difference(in: listed, positions: successor.ledger.positions)
            }
        }
        guard case .purged(let erased) = stage else {
            _ = try await undo(onAllReplicas: true)
            return []
        }
        // The disk of a lost node cannot be erased until it is removed or replaced.
        let mayWait = world.nodes.contains(where: \.isWiped)
        try await topic.eventually(.notConverged, "is purged") {
            guard let acts = await acts() else { return "its acts are not listed" }
            if !mayWait, let act = acts.first(where: { $0.summary.state != .kept }) {
                await calls.takeOverBucket()
                let progress = await calls.purge(act: act.summary.id)
                calls.clearQuarantine(namedIn: progress)
                return "act \(act.summary.id) is purging: \(progress)"
            }
            guard let all = await requests.topics() else { return "no node lists the topics" }
            guard let listed = all.first(where: { $0.id == topicID }) else {
                return mistake == .deleteTopic ? nil : "it is not listed"
            }
            guard mistake != .deleteTopic else { return "it is listed" }
            return await differenceOfFinal(in: listed, true)
        }
        return mayWait ? [] : erased
    }
}
