import ClusterMetadata
import NodeCore
import Platform
import Security

/// Plans the undo of an act on a group.
struct GroupPlanner {
    let act: GroupAct
    let image: MetadataImage
    let parts: UndoParts

    func undo() async throws(MetadataError) -> UndoPlan {
        let undo = try await parts.positions.plan(act)
        let count = counted(undo.changes.count, "position")
        var plan = UndoPlan(
            act: ActSummary(act, in: image),
            summary: "Bring back \(count) of group '\(act.group)'.",
            acts: [act.id]
        )
        plan.details = undo.changes.map { change in
            let (from, to) = (change.current.map { "\($0)" }, change.restored.map { "\($0)" })
            return "\(change.topic)-\(change.partition): from \(from ?? "none") to \(to ?? "none")"
        }
        for text in undo.missing { plan.lack(.positions, of: act.group, text) }
        await addRemovedRecords(below: undo.changes, to: &plan)
        plan.needs = plan.act.destroying + [(.read, .group(act.group))]
        plan.needs += Set(undo.changes.map(\.topic)).sorted().map { (.read, .topic($0)) }
        return plan
    }

    /// Reports the positions that would return to records which clients cannot read any more.
    private func addRemovedRecords(
        below changes: [GroupUndo.Change],
        to plan: inout UndoPlan
    ) async {
        let isQueue = GroupConfigurationResolver(image).shareGroupConfiguration(
            act.group,
            staticBroker: [:]
        ).usesQueueSettings
        let byTopic = Dictionary(grouping: changes, by: \.topic)
        let topics = byTopic.keys.sorted().compactMap { image.topic($0) }
        let found = await parts.records.describe(topics, for: act.group)
        if isQueue, image.featureLevel < .level5 {
            plan.warnings.append(
                "Below feature level 5, jobs that compaction removed are not counted."
            )
        }
        for topic in topics {
            var (gone, compacted, isUnknown): (Int64, Int64, Bool) = (0, 0, false)
            for change in byTopic[topic.name] ?? [] {
                guard let restored = change.restored, restored >= 0,
                    let partitions = found[topic.id],
                    partitions.indices.contains(Int(change.partition))
                else { continue }
                if let partition = partitions[Int(change.partition)] {
                    gone &+= max(0, partition.visibleStart() - restored)
                    let first = max(restored, partition.visibleStart())
                    compacted &+= max(0, partition.jobsCompactedBefore - first)
                } else {
                    isUnknown = true
                }
            }
            if isUnknown, isQueue {
                plan.lackResponse(
                    .records,
                    of: topic.name,
                    "A leader of topic '\(topic.name)' does not say whether it still has the jobs."
                )
            }
            if compacted > 0, isQueue {
                plan.lack(
                    .records,
                    of: topic.name,
                    "Up to \(counted(compacted, "job")) of topic '\(topic.name)': compaction has"
                        + " passed the positions that return, and keeps one job per key."
                )
            }
            guard gone > 0 else { continue }
            var text = "Up to \(counted(gone, isQueue ? "job" : "record")) of topic '\(topic.name)'"
            text += " cannot be read: its log starts after the positions that return."
            if image.undo.acts(of: topic.id).contains(where: \.movesStart) {
                text += " An undo of the topic's acts may bring them back; do that first."
            }
            if isQueue {
                plan.lack(.records, of: topic.name, text)
            } else {
                plan.warnings.append(text)
            }
        }
    }
}
