import Raft

/// Ends every run: heals all faults that can be healed, after which a majority must agree and serve
/// again.
extension Simulation {
    /// The number of election timeouts that recovery may take.
    ///
    /// With a window of one entry, an empty replica needs a round trip per entry: with the slowest
    /// network and disk about 270 units of time on average, where the shortest timeout is 400. An
    /// election is won after a few draws of timeouts; a hundred lost in a row are not bad luck, but
    /// candidates that keep each other from winning.
    private var recoveryTimeouts: Int {
        120 + (replicas.map { Int($0.disk.written.lastIndex.rawValue) }.max() ?? 0)
    }

    /// More events than any group needs to converge.
    private static let eventLimit = 1_000_000

    func heal() {
        narrate?("\(time) all faults are healed")
        // A paused process is not healed: it resumes by itself, together with its clock.
        isHealed = true
        outcome.wasHealed = isHealable { self.isSound($0) }
        for position in blocked.indices { blocked[position] = false }
        conditions.calm()
        // Messages that are already delayed do not hold up those sent from now on.
        for link in lastArrival.indices { lastArrival[link] = min(lastArrival[link], time) }
        for replica in replicas {
            replica.disk.failsNextSync = false
            replica.disk.unavailability = 0
            recoverDisk(replica)
            restart(replica)
            with(replica) { $0.wake() }
        }
        guard checker.violations.isEmpty, outcome.wasHealed else { return }
        let timeout = electionTicks * Conditions.tick
        let start = time
        let timeLimit = recoveryTimeouts
        for round in 1...(timeLimit * 4) {
            play(until: start + round * timeout / 4)
            guard checker.violations.isEmpty else { return }
            if isWhole {
                outcome.timeoutsToHeal = round / 4 + 1
                serve()
                return
            }
            if round % 8 == 0 { operate() }
        }
        checker.violate(
            .progressAfterHealing,
            "not whole after \(timeLimit) election timeouts: "
                + replicas.map(describe).joined(separator: "; ")
        )
    }

    private func play(until end: Int) {
        while time < end && checker.violations.isEmpty {
            playEvent()
            if outcome.events > plan.events + Self.eventLimit {
                checker.violate(.progressAfterHealing, "messages bring messages without end")
            }
        }
    }

    /// Acts as the group's operator: keeps it busy, completes membership changes, and stops removed
    /// replicas.
    private func operate() {
        guard let leader else {
            for replica in replicas { restart(replica) }
            return
        }
        let membership = leader.node.membership
        if !membership.isVoter(leader.id) {
            // An abstaining replica would not take over.
            let candidates = replicas.filter { replica in
                membership.isVoter(replica.id) && replica.isUp && !replica.node.isAbstaining
            }
            guard !candidates.isEmpty else { return }
            let voter = random.pick(candidates).id
            with(leader) { try? $0.transferLeadership(to: voter) }
            return
        }
        for replica in replicas {
            if membership.contains(replica.id) {
                restart(replica)
            } else {
                crashAnywhere(replica, downFor: .max / 2 - time)
            }
        }
        if membership.isJoint && !membership.autoLeave {
            with(leader) { _ = try? $0.propose(.leaveJoint) }
        }
        // A replica that lost entries votes again once the group has committed as many.
        let lag = replicas.filter { !$0.isLost }.compactMap(\.disk.abstainUntil).map {
            leader.node.lastIndex.distance(to: $0)
        }
        for _ in 0...max(0, lag.max() ?? 0) { propose(at: leader) }
    }

    /// Whether there is one leader, and every remaining member has caught up with it.
    private var isWhole: Bool {
        guard let leader else { return false }
        let membership = leader.node.membership
        guard leader.node.commit == leader.node.lastIndex,
            leader.node.applied == leader.node.commit, membership.isVoter(leader.id),
            !membership.isJoint
        else { return false }
        return replicas.allSatisfy { replica in
            guard !replica.isLost, membership.contains(replica.id) else { return true }
            return replica.isUp && replica.node.term == leader.node.term
                && replica.node.lastIndex == leader.node.lastIndex
                && replica.node.applied == leader.node.applied
                && replica.machine == leader.machine && !replica.node.isAbstaining
        }
    }

    /// Checks that proposals and reads at the leader now succeed.
    ///
    /// Clients retry after each election timeout, since any single attempt may fail in a correct
    /// group: a leader refuses overload, and may have to transfer leadership. A converged group has
    /// no backlog, so a proposal waits only for those of earlier attempts. Even the slowest
    /// settings (a window of one entry, each a round trip and two syncs: two timeouts at most)
    /// leave time for several in a row.
    private func serve() {
        var contents: [Int] = []
        var contexts: [UInt64] = []
        for _ in 0..<25 {
            let end = time + electionTicks * Conditions.tick
            if let leader {
                contents.append(propose(at: leader))
                contexts.append(read(at: leader))
            } else {
                operate()
            }
            while time < end && checker.violations.isEmpty {
                if contents.contains(where: clients.isAcknowledged),
                    contexts.contains(where: clients.isCompleted)
                {
                    return
                }
                playEvent()
            }
        }
        guard checker.violations.isEmpty else { return }
        checker.violate(
            .progressAfterHealing,
            "a healed group does not serve: " + replicas.map(describe).joined(separator: "; ")
        )
    }
}
