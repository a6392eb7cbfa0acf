/// Forced leadership without a majority, authorized from outside the group.
///
/// The survivor counts only its own vote and log, and exchanges no messages, until ordinary
/// membership changes have made it the only member. Its log therefore replays like any other.
extension RaftNode {
    /// Makes this replica the leader and only member, in `term` or a later one.
    ///
    /// The caller guarantees that no other member returns with its current log. If the replica
    /// restarts before the last change is committed, call this again.
    package mutating func forceLeadership(in term: Term) {
        precondition(membership.contains(id), "replica \(id) is not in \(membership)")
        wake()
        becomeFollower(term: max(self.term, term), leader: nil)
        // An abstaining replica keeps its choice, which shows the new leader that it may lack
        // unsynced entries.
        if !isAbstaining { abstainersChoice = .nobody }
        (abstainUntil, abstainUntilTerm) = (nil, nil)
        isForcingLeadership = true
        becomeCandidate()
    }

    /// Proposes the next change towards a group of one, once the last is applied.
    mutating func removeNextMember() {
        guard role == .leader, !membership.isJoint,
            log.applied >= max(pendingChangeIndex, termStart)
        else { return }
        let step: ConfigurationChange.Step
        if !membership.isVoter(id) {
            step = .init(.addVoter, id)
        } else if let other = membership.members.first(where: { $0 != id }) {
            step = .init(.removeReplica, other)
        } else {
            isForcingLeadership = false
            return
        }
        _ = append(ConfigurationChange([step]).encoded())
    }
}
