import KafkaProtocol
import Platform

/// The partitions or tasks that a member owns, and how far it is from its target.
///
///     stable ── the target takes something ───► unrevoked ── revocation confirmed ──┐
///       ▲ └──── the target only adds ───────────────────────────────────────────────┤
///       │                                                                           ▼
///       └──────── nobody else owns a part of its target any more ─────────── unreleased
///
/// A member keeps its epoch until it has revoked, and gets a resource only when nobody owns it.
struct MemberAssignment<Resource: Hashable>: Equatable {
    enum State: Int8 {
        case stable, unrevoked, unreleased
    }

    /// What reconciliation moves a member towards.
    struct Target {
        let epoch: GroupEpoch
        let resources: [Resource]
        /// The target may be older than the member's subscription.
        var isSubscribed: (Resource) -> Bool = { _ in true }
        let isOwnedByOthers: (Resource) -> Bool
    }

    /// The epoch of a static member that has left and is expected back.
    static var pausedEpoch: GroupEpoch { -2 }

    var epoch: GroupEpoch = 0
    var previousEpoch: GroupEpoch = -1
    var state = State.stable
    /// Each resource with the epoch in which the member got it (KIP-1251).
    var assigned: [Resource: GroupEpoch] = [:]
    /// Taken from `assigned`, and owned until the member confirms their revocation.
    var revoking: [Resource: GroupEpoch] = [:]

    var owned: [Resource] { Array(assigned.keys) + revoking.keys }

    /// The assignment that a static member keeps when it leaves temporarily.
    var paused: MemberAssignment {
        var paused = self
        (paused.epoch, paused.revoking) = (Self.pausedEpoch, [:])
        // Its successor begins in epoch 0, and may commit all of them.
        paused.assigned = assigned.mapValues { _ in 0 }
        return paused
    }

    /// The initial assignment of a static member's successor.
    var inherited: MemberAssignment {
        var inherited = self
        (inherited.epoch, inherited.previousEpoch) = (0, 0)
        return inherited
    }

    func isReconciled(to targetEpoch: GroupEpoch) -> Bool {
        state == .stable && epoch == targetEpoch
    }

    /// The epoch in which the member got the resource; `nil` unless it owns it.
    func epoch(ofOwning resource: Resource) -> GroupEpoch? {
        assigned[resource] ?? revoking[resource]
    }

    /// Accepts the current epoch, and the previous one from a member that missed a response.
    func checkEpoch(_ claimed: GroupEpoch, reported: [Resource]?) throws(GroupRefusal) {
        guard claimed != epoch else { return }
        guard claimed < epoch, claimed == previousEpoch,
            reported?.allSatisfy({ assigned[$0] != nil }) == true
        else {
            throw GroupRefusal(
                .fencedMemberEpoch,
                "the member is in epoch \(epoch), not \(claimed); "
                    + "give up its assignment and join again"
            )
        }
        CoverageMark.previousMemberEpochAccepted.hit()
    }

    /// The next step towards `target`; `reported` is what the member says it owns, if it says so.
    func reconciled(to target: Target, reported: [Resource]?) -> MemberAssignment {
        let isWaiting = state == .unrevoked && Self.mayHold(any: revoking, reported)
        var next =
            isWaiting || isReconciled(to: target.epoch)
            ? withoutUnsubscribed(target.isSubscribed, reported)
            : advanced(to: target, reported)
        precondition(
            next.epoch == epoch || next.revoking.isEmpty,
            "a member goes from epoch \(epoch) to \(next.epoch) before it has revoked"
        )
        // Once anything has changed, a delayed heartbeat of an older epoch must confirm nothing.
        if next != self { next.previousEpoch = epoch }
        return next
    }

    private static func mayHold(
        any resources: [Resource: GroupEpoch],
        _ reported: [Resource]?
    ) -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .revocationAssumed && reported == nil { return false }
        #endif
        return !resources.isEmpty && reported?.contains { resources[$0] != nil } ?? true
    }

    /// Adds to the revocation in progress, which stays pending (KAFKA-19974).
    private func withoutUnsubscribed(
        _ isSubscribed: (Resource) -> Bool,
        _ reported: [Resource]?
    ) -> MemberAssignment {
        var next = self
        next.assigned = assigned.filter { isSubscribed($0.key) }
        let dropped = assigned.filter { !isSubscribed($0.key) }
            .merging(revoking) { first, _ in first }
        if Self.mayHold(any: dropped, reported) {
            next.state = .unrevoked
            next.revoking = dropped
        }
        return next
    }

    private func advanced(to target: Target, _ reported: [Resource]?) -> MemberAssignment {
        let wanted = Set(target.resources.filter(target.isSubscribed))
        var next = self
        next.assigned = assigned.filter { wanted.contains($0.key) }
        next.revoking = assigned.filter { !wanted.contains($0.key) }
        if Self.mayHold(any: next.revoking, reported) {
            next.state = .unrevoked
            return next
        }
        next.revoking = [:]
        next.epoch = target.epoch
        next.state = .stable
        for resource in wanted where next.assigned[resource] == nil {
            if target.isOwnedByOthers(resource) {
                next.state = .unreleased
            } else {
                next.assigned[resource] = target.epoch
            }
        }
        return next
    }
}
