import KafkaMessages
import KafkaProtocol
import Platform

/// The sender of an OffsetFetch for one group.
package struct OffsetReader: Sendable {
    package let group: String
    /// Empty if the request names no member.
    private let memberID: String
    private let epoch: GroupEpoch
    private let client: GroupClient

    package init(group: String, memberID: String, epoch: GroupEpoch, client: GroupClient) {
        self.group = group
        self.memberID = memberID
        self.epoch = epoch
        self.client = client
    }

    /// Replies once the group's earlier commits have their outcome, and the fences that this fetch
    /// ends have left the log.
    ///
    /// The member would not fetch again at the next coordinator.
    package func begin(
        in shard: GroupCoordinatorShard,
        token: ReplyToken,
        now: Uptime
    ) -> GroupEffects {
        let fences = shard.history.fences
        guard fences.hasAny(of: group) else { return shard.awaitCommits(of: group, token: token) }
        var effects = GroupEffects()
        let caller = Caller(token: token) { _ in .commitsEnded }
        // Behind a removal in flight, before which a member must not count as having joined again.
        shard.context.decisions.submit(on: group, for: caller, now: now, &effects) {
            [unowned shard] effects, _ in
            if shard.checkFetch(group: group, member: memberID, epoch: epoch) == nil {
                let members = members(in: shard)
                let records = fences.lift(in: group, of: members, fetchedBy: memberID, client)
                if !records.isEmpty {
                    shard.offsets.write(records, of: [group], &effects) { _, _, _ in }
                }
            }
            effects.replies += shard.awaitCommits(of: group, token: token).replies
        }
        return effects
    }

    private func members(in shard: GroupCoordinatorShard) -> [RewindFences.Member] {
        if let group = shard.reconciledGroup(group) { return group.presentMembers }
        return shard.classicGroups[group]?.members.map {
            .init(id: $0.id, isClassic: true, clientID: $0.clientID, host: $0.clientHost)
        } ?? []
    }
}

extension GroupCoordinatorShard {
    /// Why a member may not fetch offsets; classic groups do not check that.
    package func checkFetch(group: String, member: String, epoch: GroupEpoch) -> ErrorCode? {
        reconciledGroup(group)?.checkFetch(member: member, epoch: epoch)
    }
}
