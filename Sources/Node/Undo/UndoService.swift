import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import Security

/// Lists, plans, undoes and purges acts, on any node; its callers check the ACLs of a plan.
package struct UndoService: Sendable {
    private static let pollInterval = Nanoseconds.milliseconds(20)

    private let cluster: ClusterState
    private let parts: UndoParts

    package init(cluster: ClusterState, parts: UndoParts) {
        self.cluster = cluster
        self.parts = parts
    }

    /// Milliseconds for which an act can be undone; 0 if none is kept.
    package var retention: Milliseconds { UndoPolicy(cluster.image).retention }

    /// The acts of a topic or group, or all; oldest first.
    ///
    /// The list is incomplete if a group coordinator or the metadata's leader did not respond.
    package func list(
        of subject: ActSummary.Subject? = nil,
        withSizes: Bool = true
    ) async -> (acts: [ActSummary], isComplete: Bool) {
        if case .group(let id) = subject {
            let (acts, isComplete) = await parts.positions.acts(of: id)
            return (acts.map { ActSummary($0, in: cluster.image) }, isComplete)
        }
        let ofTopics = await topicActs(of: subject, withSizes: withSizes)
        guard subject == nil else { return ofTopics }
        let ofGroups = await parts.positions.acts(of: nil)
        return (merge(ofTopics.acts, ofGroups.acts), ofTopics.isComplete && ofGroups.isComplete)
    }

    /// With `limitsRewinds`, the list of all acts has only the latest of those by which undos have
    /// rewound groups.
    package func list(
        of subject: ActSummary.Subject?,
        withSizes: Bool,
        limitsRewinds: Bool
    ) async -> (acts: [ActSummary], isComplete: Bool, omitsRewinds: Bool) {
        guard limitsRewinds, subject == nil else {
            let (acts, isComplete) = await list(of: subject, withSizes: withSizes)
            return (acts, isComplete, false)
        }
        let ofTopics = await topicActs(of: nil, withSizes: withSizes)
        let (ofGroups, isComplete, omitsRewinds) = await parts.positions.shortList()
        return (merge(ofTopics.acts, ofGroups), ofTopics.isComplete && isComplete, omitsRewinds)
    }

    private func topicActs(
        of subject: ActSummary.Subject?,
        withSizes: Bool
    ) async -> (acts: [ActSummary], isComplete: Bool) {
        let current = try? await cluster.metadata.linearizableImage()
        let image = current ?? cluster.image
        let acts = image.undo.all.filter {
            subject == nil || subject == .topic(KeptTopics(image).topicName(of: $0))
        }
        let topics = (withSizes ? acts : []).compactMap { image.storedTopic($0.holdingTopicID) }
        let sizes = await parts.records.describe(topics.distinct(by: \.id))
        let summaries = acts.map { act in
            var summary = ActSummary(act, in: image)
            summary.isTiered = parts.eraser.isTiered(act)
            if !act.isPurging { summary.measure(act, in: sizes[act.holdingTopicID]) }
            return summary
        }
        return (summaries, current != nil)
    }

    private func merge(_ ofTopics: [ActSummary], _ ofGroups: [GroupAct]) -> [ActSummary] {
        let image = cluster.image
        let summaries = ofTopics + ofGroups.map { ActSummary($0, in: image) }
        return summaries.enumerated().sorted { ($0.1.time, $0.0) < ($1.1.time, $1.0) }
            .map(\.element)
    }

    /// Without its size, and by this node's metadata, which has the changes that were made through it.
    package func latestAct(of subject: ActSummary.Subject) async -> ActSummary? {
        guard case .topic(let name) = subject else { return await list(of: subject).acts.last }
        let image = cluster.image
        return image.undo.all.last { KeptTopics(image).topicName(of: $0) == name }.map {
            ActSummary($0, in: image)
        }
    }

    /// Returns what the purges among these acts wait for.
    package func awaited(by acts: [ActSummary]) async -> [String] {
        let undo = cluster.image.undo
        let purging = acts.compactMap { Int64($0.id).flatMap { undo[$0] } }.filter(\.isPurging)
        return purging.isEmpty ? [] : await parts.eraser.erase(purging.sorted { $0.id < $1.id })
    }

    // MARK: Plans

    /// The plan to undo an act of a topic or group, by default its latest.
    ///
    /// `name` is for a deleted topic, or for the records that compaction has removed. With
    /// `replacing`, a deleted topic takes the place of the one that has the name now. The plan of a
    /// topic names only the groups that `mayName` allows.
    package func planUndo(
        of subject: ActSummary.Subject,
        act id: String? = nil,
        as name: String? = nil,
        replacing: Bool = false,
        keepingPositions: Bool = false,
        mayName: @escaping @Sendable (_ group: String) -> Bool = { _ in true }
    ) async throws(MetadataError) -> UndoPlan {
        try await whileLeadersMove(until: { !$0.isUnchecked }) {
            () async throws(MetadataError) -> UndoPlan in
            let image = try await cluster.metadata.linearizableImage()
            switch subject {
            case .topic(let topic):
                let act = try Self.act(id, ofTopic: topic, isDeletion: replacing, in: image)
                let groups = PositionPlanner(
                    image: image,
                    positions: parts.positions,
                    mayName: mayName
                )
                return try await TopicPlanner(act: act, image: image, parts: parts)
                    .undo(
                        as: name,
                        replacing: replacing,
                        keepingPositions: keepingPositions,
                        groups: groups
                    )
            case .group(let group):
                guard name == nil else {
                    throw .init(
                        .invalidRequest,
                        "a group's positions can be restored only under the same group id"
                    )
                }
                guard !replacing, !keepingPositions else {
                    throw .init(.invalidRequest, "replace and keep_positions are only for topics")
                }
                let act = try await act(id, of: group, in: image)
                return try await GroupPlanner(act: act, image: image, parts: parts).undo()
            }
        }
    }

    /// Repeats a read for a few seconds while it lacks the response of a leader or a coordinator.
    private func whileLeadersMove<Value>(
        until isComplete: (Value) -> Bool = { _ in true },
        _ read: () async throws(MetadataError) -> Value
    ) async throws(MetadataError) -> Value {
        var retries = LeaderRetries(on: cluster.loop)
        while true {
            do {
                let value = try await read()
                guard !isComplete(value), await retries.pause() else { return value }
            } catch {
                guard error.isLeaderChange, await retries.pause() else { throw error }
            }
        }
    }

    private static func act(
        _ id: String?,
        ofTopic topic: String,
        isDeletion: Bool,
        in image: MetadataImage
    ) throws(MetadataError) -> UndoAct {
        let found = image.undo.all.last { act in
            guard KeptTopics(image).topicName(of: act) == topic else { return false }
            if let id { return id == "\(act.id)" }
            // The other acts of a deleted topic wait until it is back.
            let isReachable =
                act.kind == .topicDeletion || !isDeletion && image.topic(act.topicID) != nil
            return isReachable && !act.isPurging
        }
        guard let found else { throw noAct(id, of: "topic", topic, in: image) }
        return found
    }

    /// The plan to make an act final, and to erase what it keeps.
    package func planPurge(act id: String) async throws(MetadataError) -> UndoPlan {
        let image = try await cluster.metadata.linearizableImage()
        if let number = Int64(id) {
            guard let act = image.undo[number] else { throw Self.unknown(id) }
            return try await TopicPlanner(act: act, image: image, parts: parts).purge()
        }
        let act = try await act(id, of: nil, in: image)
        var plan = UndoPlan(
            act: ActSummary(act, in: image),
            summary: "Forget the earlier positions of group '\(act.group)'; this is final.",
            acts: [id]
        )
        plan.needs = plan.act.destroying
        return plan
    }

    private func act(
        _ id: String?,
        of group: String?,
        in image: MetadataImage
    ) async throws(MetadataError) -> GroupAct {
        let (acts, isComplete) = await parts.positions.acts(of: group)
        // A topic's undo must not come between an operator's mistake and its undo.
        if id == nil, let act = acts.last(where: { !$0.isRewind }) {
            return act
        }
        if let act = acts.last(where: { id == nil || $0.id == id }) { return act }
        guard isComplete else {
            throw .init(.coordinatorNotAvailable, "a group coordinator does not respond; try again")
        }
        throw group.map { Self.noAct(id, of: "group", $0, in: image) } ?? Self.unknown(id ?? "")
    }

    private static func unknown(_ id: String) -> MetadataError {
        .init(.resourceNotFound, "there is no act '\(id.prefix(64))'; see chronik undo list")
    }

    private static func noAct(
        _ id: String?,
        of kind: String,
        _ name: String,
        in image: MetadataImage
    ) -> MetadataError {
        let reason =
            image.featureLevel < .level4
            ? "undo needs feature level 4; upgrade every node"
            : UndoPolicy(image).retention == 0 ? "undo.retention.ms is 0" : "see chronik undo list"
        let what = id.map { "no act '\($0.prefix(64))'" } ?? "nothing to undo"
        return .init(.resourceNotFound, "\(kind) '\(name.prefix(249))' has \(what); \(reason)")
    }

    // MARK: Changes

    /// Carries a plan out, and waits up to `timeout` nanoseconds for its end.
    package func undo(
        _ plan: UndoPlan,
        acceptingMissing: Bool = false,
        by principal: String? = nil,
        within timeout: Nanoseconds = .seconds(20)
    ) async throws(MetadataError) -> UndoProgress {
        guard plan.missing.isEmpty || acceptingMissing else {
            throw .init(
                .policyViolation,
                "nothing was changed, because the undo would be incomplete; accept the missing data"
                    + " (--accept-missing): " + plan.missing.joined(separator: " ")
            )
        }
        guard let id = Int64(plan.act.id) else {
            try await parts.positions.undo(try await groupAct(of: plan), by: principal)
            return .done
        }
        let begin: UndoCommand =
            plan.choices == UndoChoices()
            ? .begin(act: id, name: plan.name) : .beginWith(plan.choices, act: id, name: plan.name)
        var command = MetadataCommand(.undo(begin))
        command.principal = principal
        try await cluster.metadata.write(command).requireDone()
        guard await hasEnded(plan, from: id, within: timeout) else {
            return .pending([
                "a partition's leader, a group's coordinator or members, or an open transaction"
            ])
        }
        let undo = cluster.image.undo
        guard undo[id] == nil || !plan.missing.isEmpty else {
            throw .init(
                .invalidRequest,
                "compaction is off again, but has removed records since the plan was made; undo"
                    + " act \(id) again with --as to get them back as a new topic"
            )
        }
        guard !undo.recentlyEnded.contains(where: { $0.act.id == id && $0.ending != .undone })
        else {
            throw .init(.resourceNotFound, "act \(id) became final before its undo had ended")
        }
        return .done
    }

    /// Begins the purges of all these plans, and then waits for them together.
    package func purge(
        _ plan: UndoPlan,
        and others: [UndoPlan] = [],
        within timeout: Nanoseconds = .seconds(20)
    ) async throws(MetadataError) -> UndoProgress {
        var begun: [(plan: UndoPlan, id: Int64)] = []
        for plan in [plan] + others {
            guard let id = Int64(plan.act.id) else {
                try await parts.positions.purge(try await groupAct(of: plan))
                continue
            }
            let command = MetadataCommand(.undo(.purge(act: id, isTiered: plan.act.isTiered)))
            try await cluster.metadata.write(command).requireDone()
            begun.append((plan, id))
        }
        let clock = cluster.loop.clock
        let deadline = clock.monotonic + timeout
        for (plan, id) in begun
        where await !hasEnded(plan, from: id, within: deadline - clock.monotonic) {
            let ids = Set(begun.flatMap(\.plan.acts))
            let purging = cluster.image.undo.all.filter { $0.isPurging && ids.contains("\($0.id)") }
            let awaited = await parts.eraser.erase(purging)
            return .pending(awaited.isEmpty ? ["the metadata's leader"] : awaited)
        }
        return .done
    }

    private func groupAct(of plan: UndoPlan) async throws(MetadataError) -> GroupAct {
        guard case .group(let group) = plan.act.subject else { throw Self.unknown(plan.act.id) }
        return try await whileLeadersMove { () async throws(MetadataError) -> GroupAct in
            try await act(plan.act.id, of: group, in: cluster.image)
        }
    }

    /// Waits until no act of the plan is being undone or purged any more.
    private func hasEnded(
        _ plan: UndoPlan,
        from id: Int64,
        within timeout: Nanoseconds
    ) async -> Bool {
        let (loop, ids) = (cluster.loop, plan.acts.compactMap { Int64($0) })
        let deadline = loop.clock.monotonic + timeout
        func isCopyKept(_ act: UndoAct) -> Bool {
            act.id == id && act.state == .kept && plan.act.kind == .enableCompaction
                && plan.name == nil
        }
        func isOver(_ undo: UndoState) -> Bool {
            id < undo.nextID && ids.allSatisfy { undo[$0].map(isCopyKept) ?? true }
        }
        while !isOver(cluster.image.undo) {
            guard loop.clock.monotonic < deadline else { return false }
            await loop.sleep(for: Self.pollInterval)
        }
        return true
    }
}
