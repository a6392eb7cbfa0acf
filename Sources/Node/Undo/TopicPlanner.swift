import ClusterMetadata
import Coordination
import KafkaClient
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import Security

/// The parts of the cluster that keep something for acts.
package struct UndoParts: Sendable {
    let records: KeptRecords
    let positions: SavedPositions
    let markers: MarkerWriter
    let copies: CompactionCopies
    let eraser: Eraser
    let forecasts: ForecastService

    package init(
        records: KeptRecords,
        positions: SavedPositions,
        markers: MarkerWriter,
        copies: CompactionCopies,
        eraser: Eraser,
        forecasts: ForecastService
    ) {
        (self.records, self.positions, self.markers) = (records, positions, markers)
        (self.copies, self.eraser, self.forecasts) = (copies, eraser, forecasts)
    }
}

/// Makes the plans for one act of the metadata.
struct TopicPlanner {
    let act: UndoAct
    let image: MetadataImage
    let parts: UndoParts

    private var topicName: String { KeptTopics(image).topicName(of: act) }
    private var tables: TablePlanner { TablePlanner(act: act, image: image) }

    /// Without a name, a deleted topic returns under its own.
    func undo(
        as asked: String?,
        replacing: Bool,
        keepingPositions: Bool,
        groups: PositionPlanner
    ) async throws(MetadataError) -> UndoPlan {
        let name = asked ?? (act.kind == .topicDeletion ? act.topic : nil)
        let replaced = replacing ? name.flatMap { image.topic($0) } : nil
        guard image.featureLevel >= .level5 || replaced == nil && !keepingPositions else {
            throw .init(
                .invalidRequest,
                "--replace and --keep-positions need feature level 5; upgrade every node"
            )
        }
        guard act.kind == .topicDeletion ? !keepingPositions : !replacing else {
            throw .init(
                .invalidRequest,
                "--replace is only for a deleted topic, and --keep-positions only for deleted records"
            )
        }
        try UndoPolicy(image).checkUndo(of: act, as: name, replacing: replaced?.id)
        let acts = image.undo.undone(with: act)
        var (plan, partitions) = await begin(with: acts)
        plan.name = name
        plan.choices = UndoChoices(replaced: replaced?.id, keepsPositions: keepingPositions)
        plan.needs.append((.create, .topic(name ?? topicName)))
        let unknown = partitions.indices.filter { partitions[$0] == nil }
        if !unknown.isEmpty {
            plan.lackResponse(
                .records,
                of: topicName,
                "No leader responds for partitions \(String.listing(unknown)), so their records"
                    + " cannot be checked; the undo ends when they are back."
            )
        }
        switch act.kind {
        case .topicDeletion:
            addTopic(to: &plan, partitions)
            tables.addUndo(to: &plan)
        case .compaction: await addCompaction(to: &plan)
        case .tableDeletion: tables.addUndo(to: &plan)
        case .recordDeletion, .mirrorStart, .retention: addRecords(of: acts, to: &plan, partitions)
        }
        let values = acts.reversed().flatMap(UndoPolicy(image).values(restoredBy:))
        plan.details += values.map(Self.describe)
        if !values.isEmpty, image.links.mirror(of: act.topicID)?.isReadOnly == true {
            plan.warnings.append(
                "The topic is a mirror, so its link copies the source's configuration again, as a"
                    + " new act. Correct it at the source first, or pause the link."
            )
        }
        if case let others = acts.filter({ $0.id != act.id }), !others.isEmpty {
            let later = String.listing(others.map(\.id))
            plan.warnings.append("The later acts on the topic are undone with it: \(later).")
        }
        if let topic = image.topic(act.topicID), acts.contains(where: \.movesStart) {
            // For a compaction, `partitions` describes the copy.
            let own = act.movesStart ? partitions : await parts.records.describe([topic])[topic.id]
            await groups.addRewind(of: acts.filter(\.movesStart), in: own ?? [], to: &plan)
        }
        if let replaced { await addReplacement(of: replaced, to: &plan) }
        if let name {
            await groups.addReturn(of: act, as: name, to: &plan)
            addReaders(as: name, to: &plan)
        }
        await addOtherActs(to: &plan)
        return plan
    }

    func purge() async throws(MetadataError) -> UndoPlan {
        if act.isUndoing {
            throw .init(.invalidRequest, "act \(act.id) is being undone; delete the data again")
        }
        let acts = image.undo.purged(with: act)
        var plan = await begin(with: acts).plan
        let amount = plan.act.records.map { "up to " + counted($0, "record") } ?? "the records"
        plan.summary =
            "Erase \(amount) of topic '\(topicName)' that act \(act.id) keeps; this is final."
        tables.addPurge(to: &plan)
        if plan.acts.count > 1 {
            plan.warnings.append("It takes acts \(String.listing(plan.acts)) together.")
        }
        if acts.contains(where: parts.eraser.isTiered) { plan.act.isTiered = true }
        plan.needs += plan.act.expiring
        guard act.deletedTable == nil else { return plan }
        plan.warnings += await parts.eraser.consequences(of: act, isTiered: plan.act.isTiered)
        for other in acts where other.id != act.id {
            guard case .compaction = other.kind else { continue }
            plan.warnings.append(
                "The copy that act \(other.id) keeps holds these records too, and is erased whole:"
                    + " what compaction has removed is then gone. Undo that act first to keep it."
            )
        }
        return plan
    }

    private func begin(
        with acts: [UndoAct]
    ) async -> (plan: UndoPlan, partitions: [KeptPartition?]) {
        // The permissions that the plan needs come from `acts`.
        precondition(
            acts.contains { $0.id == act.id },
            "a plan for act \(act.id) covers \(acts.map(\.id))"
        )
        var summary = ActSummary(act, in: image)
        var partitions: [KeptPartition?] = []
        if let topic = image.storedTopic(act.holdingTopicID) {
            let unknown = [KeptPartition?](repeating: nil, count: topic.partitions.count)
            partitions = await parts.records.describe([topic])[topic.id] ?? unknown
            summary.measure(act, in: partitions)
        }
        var plan = UndoPlan(act: summary, summary: "", acts: acts.map { "\($0.id)" })
        plan.needs = acts.flatMap { ActSummary($0, in: image).destroying }
        return (plan, partitions)
    }

    private func addTopic(to plan: inout UndoPlan, _ partitions: [KeptPartition?]) {
        let amount = plan.act.records.map { " and up to " + counted($0, "record") } ?? ""
        let name = plan.name == act.topic ? "" : " as '\(plan.name ?? "")'"
        plan.summary =
            "Bring back topic '\(act.topic)'\(name), with"
            + " \(counted(partitions.count, "partition"))\(amount)."
        if plan.name != act.topic, partitions.contains(where: { $0?.hasOpenTransactions == true }) {
            plan.details.append("It returns once its open transactions have ended.")
        }
        // A link releases a topic that was promoted before its deletion.
        if let link = partitions.compactMap({ $0.flatMap { image.links[$0.linkID] } }).first,
            !image.links.hasReleased(act.topic, from: link)
        {
            let detail =
                "It was a mirror of link '\(link.name)', and returns as an ordinary topic whose open"
                + " transactions are aborted."
            plan.differences.append(Difference(.link, topicName, .differs, .decision, detail))
        }
        if image.undo.deferredMarkers(of: act.id).count >= DeferredMarker.limit {
            plan.lack(
                .producers,
                of: topicName,
                "The outcomes of some transactions that ended while a partition was offline; such a"
                    + " transaction may hang, or get its producer's next outcome."
            )
        }
        let others = image.undo.acts(of: act.topicID).filter { !$0.isPurging }.map(\.id)
        if case let later = others.filter({ $0 > act.id }), !later.isEmpty {
            plan.lack(
                .records,
                of: topicName,
                "What a change of the defaults has deleted since; undo acts \(String.listing(later))"
                    + " next."
            )
        }
        guard let topic = image.storedTopic(act.topicID),
            case let age = TopicConfigurationResolver(image).clusterConfiguration(of: topic)
                .retentionMilliseconds, age >= 0
        else { return }
        let retention = ConfigUnits.spoken(age)
        plan.details.append(
            "Its retention of \(retention) kept running, so older records may be gone."
        )
    }

    private func addCompaction(to plan: inout UndoPlan) async {
        plan.summary = "Turn the compaction of topic '\(topicName)' off again"
        plan.summary += plan.name.map { ", and bring back its records as topic '\($0)'." } ?? "."
        guard let found = await parts.copies.describe(act) else {
            plan.lackResponse(
                .records,
                of: topicName,
                "A partition's leader does not say what has been compacted."
            )
            return
        }
        if plan.name != nil {
            for text in found.missing { plan.lack(.records, of: topicName, text) }
        } else if found.isCompacted {
            plan.lack(
                .records,
                of: topicName,
                "The records that compaction has removed. To get them back as a new topic, give"
                    + " its name with --as, now or until the act is final."
            )
        }
    }

    private func addRecords(
        of acts: [UndoAct],
        to plan: inout UndoPlan,
        _ partitions: [KeptPartition?]
    ) {
        var (returning, expired): (Int64, Int64) = (0, 0)
        for (index, partition) in partitions.enumerated() {
            guard let partition else { continue }
            let ranges = partition.hidden.filter { hidden in acts.contains { $0.id == hidden.act } }
            let kept = ranges.reduce(0) { $0 + partition.count($1.offsets) }
            let gone = ranges.reduce(0) { $0 + Int64($1.offsets.count) } - kept
            returning += kept
            guard gone > 0, partition.hasDroppedEarly else {
                expired += gone
                continue
            }
            plan.lack(
                .records,
                of: topicName,
                "Up to \(counted(gone, "record")) of partition \(index), below offset"
                    + " \(partition.offsets.lowerBound): its leader had to drop them."
            )
        }
        let bound = partitions.contains { $0 == nil } ? "about " : "up to "
        plan.summary =
            "Bring back \(bound)\(counted(returning, "record")) of topic '\(topicName)'."
        if expired > 0 {
            plan.details.append("\(expired) more would have expired by now without the act.")
        }
        for other in image.undo.acts(of: act.topicID) where other.state == .kept {
            guard case .compaction = other.kind else { continue }
            plan.warnings.append("They may have been compacted: undo act \(other.id) next.")
        }
    }

    private func addReplacement(of topic: MetadataImage.Topic, to plan: inout UndoPlan) async {
        plan.needs.append((.delete, .topic(topic.name)))
        let partitions = await parts.records.describe([topic])[topic.id] ?? []
        let counts = partitions.compactMap { $0.map { $0.count($0.visibleStart()..<Offset.max) } }
        let amount =
            counts.count == topic.partitions.count
            ? "up to " + counted(counts.reduce(0, &+), "record") + " so far"
            : "an unknown number of records"
        let forecast = await parts.forecasts.forecast(for: .deleteTopics([topic.name]))
        let text =
            "The present topic '\(topic.name)', with \(amount), is deleted in the same step. "
            + forecast.sentence
        switch forecast.worst {
        case .kept, nil: plan.warnings.append(text)
        case .unknown: plan.lackResponse(.records, of: topic.name, text)
        case .atRisk, .final: plan.lack(.records, of: topic.name, text)
        }
    }

    /// The operator may have meant one of them, so the largest are named with what they keep.
    private func addOtherActs(to plan: inout UndoPlan) async {
        let others = image.undo.all.filter {
            $0.state == .kept && KeptTopics(image).topicName(of: $0) == topicName
                && !plan.acts.contains("\($0.id)")
        }
        guard !others.isEmpty else { return }
        let ids = others.map(\.holdingTopicID).distinct { $0 }
        let sizes = await parts.records.describe(ids.compactMap { image.storedTopic($0) })
        let summaries = others.reversed().map { other in
            var summary = ActSummary(other, in: image)
            summary.measure(other, in: sizes[other.holdingTopicID])
            return summary
        }
        let entries = summaries.sorted { $0.records ?? .max > $1.records ?? .max }.map { other in
            let amount = other.records.map { "up to " + counted($0, "record") } ?? "size unknown"
            return "\(other.id) (\(other.kind.rawValue), \(amount))"
        }
        plan.warnings.append(
            "This undoes act \(act.id). Other acts of the name '\(topicName)' stay, and --act"
                + " selects one: \(String.listing(entries))."
        )
    }

    /// Warns of the principals that could read the topic only under its new name.
    private func addReaders(as name: String, to plan: inout UndoPlan) {
        guard name != topicName else { return }
        // Otherwise the right to delete a topic would be one to read it.
        plan.needs.append((.read, .topic(topicName)))
        let added = readers(of: name).subtracting(readers(of: topicName)).sorted()
        guard !added.isEmpty else { return }
        let detail =
            "The ACLs of '\(name)' let \(String.listing(added)) read records of '\(topicName)'."
        plan.warnings.append(detail)
        plan.differences.append(Difference(.acl, name, .opens, .decision, detail))
    }

    /// The principals that an ACL allows to read a topic, and none denies it; `*` without any ACL.
    private func readers(of topic: String) -> Set<String> {
        let rules = image.acls.filter { acl in
            guard acl.resourceType == .topic else { return false }
            return acl.pattern == .prefixed
                ? topic.utf8.starts(with: acl.resourceName.utf8)
                : [topic, AclBinding.wildcard].contains(acl.resourceName)
        }
        if rules.isEmpty, image.policies.cluster.exemptions.allowsEveryone { return ["User:*"] }
        func principals(_ permission: AclBinding.Permission) -> [String] {
            rules.filter { $0.permission == permission && [.read, .all].contains($0.operation) }
                .map(\.principal.description)
        }
        return Set(principals(.allow)).subtracting(principals(.deny))
    }

    private static func describe(_ previous: UndoAct.PreviousValue) -> String {
        var value = previous.value
        if let number = Int64(value), number < 0 {
            value += " (no limit)"
        } else if previous.key.hasSuffix(".ms"), let number = Int64(value) {
            value += " (\(ConfigUnits.spoken(Milliseconds(number))))"
        }
        return "\(previous.key) is \(value) again."
    }
}
