import ClusterMetadata
import Coordinators
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform

/// Adds to the plan of a topic's undo what it does to the groups.
///
/// The groups may change between the display of a plan and its confirmation. So the sentences on
/// single groups go into ``UndoPlan/details``, which are no part of ``UndoPlan/basis``: the operator
/// need not confirm the plan again when they change.
struct PositionPlanner {
    private static let maxListedGroups = 100

    let image: MetadataImage
    let positions: SavedPositions
    /// Whether the caller may know of a group.
    let mayName: @Sendable (String) -> Bool

    /// For acts that have hidden records, oldest first.
    func addRewind(
        of acts: [UndoAct],
        in partitions: [KeptPartition?],
        to plan: inout UndoPlan
    ) async {
        let (first, ids) = (acts[0], acts.map(\.id))
        precondition(
            acts.allSatisfy { $0.movesStart && $0.topicID == first.topicID },
            "acts \(ids) do not all hide records of topic \(first.topicID)"
        )
        let ranges: [Range<Offset>] = partitions.map { $0?.offsets(returningWith: ids) ?? 0..<0 }
        let found = await positions.planRewind(
            RewindScope(.records(ranges), of: first.topicID, acts: ids)
        )
        guard !plan.keepsPositions else {
            let passed = (found?.groups ?? []).filter { $0.distance > 0 || $0.members > 0 }
            let among = passed.isEmpty ? "" : ": " + names(of: passed.map(\.group))
            return plan.details.append(
                "No position changes, so groups that have passed the records do not read them\(among)."
            )
        }
        guard let found else { return addUnchecked(to: &plan) }
        add(found.groups, to: &plan)
        let isSaved =
            image.featureLevel >= .level5 && !found.hasLostOffsets
            && !ids.contains { image.undo.positions(of: $0) == .partlySaved }
        guard !isSaved, ranges.contains(where: { !$0.isEmpty }) else { return }
        guard let groups = await positions.groups(of: first)?.groups else {
            return addUnchecked(to: &plan)
        }
        guard !groups.isEmpty else { return }
        plan.lack(
            .positions,
            of: Difference.wholeKind,
            "Not all earlier positions were saved: the act is older than feature level 5, or a"
                + " coordinator was down or out of memory. Check whether \(names(of: groups)) passed"
                + " the records, and use chronik group seek."
        )
    }

    /// For a topic that gets a name again.
    func addReturn(of act: UndoAct, as name: String, to plan: inout UndoPlan) async {
        let scope = RewindScope(.topic(name: name), of: act.holdingTopicID, acts: [act.id])
        guard let (groups, missing) = await positions.groups(of: act),
            let found = await positions.planRewind(scope)
        else { return addUnchecked(to: &plan) }
        for text in missing { plan.lack(.positions, of: Difference.wholeKind, text) }
        if !groups.isEmpty {
            plan.details.append(
                "The positions of \(counted(groups.count, "group")) return with it."
            )
            if image.featureLevel < .level5 {
                plan.warnings.append(
                    "Below feature level 5, a running consumer keeps its position in any other topic"
                        + " that had the name. Stop those of \(names(of: groups)) first."
                )
            }
        }
        add(found.groups, to: &plan)
    }

    private func add(_ groups: [RewindSummary], to plan: inout UndoPlan) {
        let changed = groups.filter { $0.distance > 0 || $0.members > 0 }
        plan.rewoundGroups += changed.map(\.group)
        let listed = changed.filter { mayName($0.group) }.prefix(Self.maxListedGroups)
        plan.details += listed.map(Self.describe)
        if case let rest = changed.count - listed.count, rest > 0 {
            plan.details.append("It also rewinds \(counted(rest, "group")), not listed here.")
        }
        if image.featureLevel < .level6, changed.contains(where: { $0.members > 0 }) {
            plan.details.append(
                "Below feature level 6, a running member may overwrite the rewind; stop it first."
            )
        }
        if case let late = groups.filter(\.isLateShareGroup).map(\.group), !late.isEmpty {
            plan.lack(
                .deliveryState,
                of: Difference.wholeKind,
                "The workers of \(names(of: late)) started after the act, and may not get the"
                    + " records. Stop them after the undo, and use chronik group seek."
            )
        }
        let unreached = groups.filter(\.isUnreached).map(\.group)
        guard !unreached.isEmpty else { return }
        plan.unreachedGroups += unreached
        plan.details.append(
            "No member of \(names(of: unreached)) reads the topic. A running consumer that assigns"
                + " its own partitions, or that has dropped out of its group, may keep and commit its"
                + " present position: stop it first."
        )
    }

    private func addUnchecked(to plan: inout UndoPlan) {
        plan.lackResponse(
            .positions,
            of: Difference.wholeKind,
            "A group coordinator does not respond, so the groups' positions cannot be checked;"
                + " the undo ends when it is back."
        )
    }

    private func names(of groups: [String]) -> String {
        let shown = groups.filter(mayName).map { "'\($0.prefix(255))'" }
        let others = counted(groups.count - shown.count, "group") + " that you may not describe"
        guard !shown.isEmpty else { return others }
        return (shown.count == 1 ? "group " : "groups ") + String.listing(shown)
            + (shown.count < groups.count ? " and " + others : "")
    }

    private static func describe(_ rewind: RewindSummary) -> String {
        var text = "Group '\(rewind.group.prefix(255))' "
        if rewind.distance > 0 {
            text +=
                "goes back by \(counted(rewind.distance, "offset")), and reads again what it has"
            text += " read since the act."
        } else {
            text += "resumes at its committed positions."
        }
        if rewind.lackedPosition {
            text += " Where it had no position, it starts at the first record that returns."
        }
        if rewind.members > 0 {
            text += " It rebalances, with \(counted(rewind.members, "member"))."
        }
        return text
    }
}
