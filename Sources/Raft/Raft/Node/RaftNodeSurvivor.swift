/// Leadership without a majority, on an authority outside the group.
///
/// The survivor counts only its own vote and its own log, and exchanges no message, until ordinary
/// changes of membership have left it the only member. So its log replays like any other.
extension RaftNode {
    /// Makes this replica the leader and only member, in `term` or a later one.
    ///
    /// The caller guarantees that no other member takes part again with the log that it has. A
    /// restart before the last change is committed needs another call.
    package mutating func forceLeadership(in term: Term) {
        precondition(membership.contains(id), "replica \(id) is not in \(membership)")
        wake()
        becomeFollower(term: max(self.term, term), leader: nil)
        // What is left of the choice tells the new leader that it may lack cached entries.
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
