import Raft

/// Delays, reorders, duplicates and loses messages.
extension Simulation {
    private func link(_ from: Int, _ to: Int) -> Int { from * replicas.count + to }

    private func position(of id: ReplicaID) -> Int? {
        let position = Int(truncatingIfNeeded: id.rawValue) - 1
        return replicas.indices.contains(position) ? position : nil
    }

    func send(_ message: Message) {
        var message = message
        guard let from = position(of: message.from), let to = position(of: message.to) else {
            return
        }
        if plan.plant == .commitBeyondMatch, case .heartbeat(var heartbeat) = message.body {
            heartbeat.commit = replicas[from].node.commit
            message.body = .heartbeat(heartbeat)
        }
        if blocked[link(from, to)] || random.chance(conditions.loss) {
            lose(message, from: from)
            return
        }
        schedule(message, from: from, to: to)
        if random.chance(conditions.duplication) { schedule(message, from: from, to: to) }
    }

    private func schedule(_ message: Message, from: Int, to: Int) {
        var arrival = time + random.number(in: 1...conditions.latency)
        if random.chance(conditions.delay) { arrival += random.below(3_000) }
        if random.chance(conditions.reordering) {
            arrival += random.below(4 * conditions.latency)
        } else {
            // In order, as a connection keeps them.
            arrival = max(arrival, lastArrival[link(from, to)])
            lastArrival[link(from, to)] = arrival
        }
        let slot = freeSlots.popLast() ?? inFlight.count
        if slot == inFlight.count { inFlight.append(message) } else { inFlight[slot] = message }
        queue.add(.deliver(slot: slot), at: arrival)
    }

    /// Loses a message, and sometimes reports that to its sender, as transports do.
    private func lose(_ message: Message, from: Int) {
        narrate?("\(time) lost: \(words(message))")
        guard random.oneIn(4), replicas[from].isUp, checker.violations.isEmpty else { return }
        lossReports.append((from, message))
    }

    /// Reports losses to their senders; deferred so that no node is called reentrantly.
    func reportLosses() {
        while let (from, message) = lossReports.popLast() {
            with(replicas[from]) { node in
                if case .snapshot = message.body {
                    node.reportSnapshot(message.to, success: false)
                } else {
                    node.reportUnreachable(message.to)
                }
            }
        }
    }

    func deliver(_ slot: Int) {
        guard let message = inFlight[slot] else { return }
        guard let from = position(of: message.from), let to = position(of: message.to) else {
            return
        }
        let replica = replicas[to]
        if replica.isUp && replica.pausedUntil > time {
            queue.add(.deliver(slot: slot), at: replica.pausedUntil)
            return
        }
        inFlight[slot] = nil
        freeSlots.append(slot)
        guard replica.isUp, !blocked[link(from, to)] else { return }
        narrate?("\(time) \(words(message))")
        let couldLack = replica.node.isAbstaining
        with(replica) { node in
            do throws(RaftStepError) {
                try node.step(message)
            } catch {
                self.judge(error, of: replica.id, couldLack: couldLack)
            }
        }
        if case .snapshot = message.body, random.oneIn(2) {
            reportDelivery(of: message, from: from)
        }
    }

    private func reportDelivery(of message: Message, from: Int) {
        let isGood = !random.oneIn(4)
        with(replicas[from]) { $0.reportSnapshot(message.to, success: isGood) }
    }

    /// Reports the step errors that a correct group never causes.
    private func judge(_ error: RaftStepError, of id: ReplicaID, couldLack: Bool) {
        switch error {
        case .conflictsWithCommitted(let index, let commit):
            checker.violate(
                .committedNeverChanges,
                "replica \(id) is to replace \(index), committed through \(commit)"
            )
        case .commitBeyondLog(let commit, let last):
            if couldLack { break }
            checker.violate(.commitOnQuorum, "replica \(id) is to commit \(commit) of \(last)")
        case .malformed(let reason):
            checker.violate(.electionSafety, "replica \(id) refuses: \(reason)")
        case .notAddressedHere, .unknownPeer, .logUnavailable, .proposal:
            break
        }
    }

    private func words(_ message: Message) -> String {
        "\(message.from) -> \(message.to) term \(message.term) \(message.body)"
    }
}
