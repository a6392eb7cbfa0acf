import Raft

/// Injects and heals faults during a run.
extension Simulation {
    private enum Fault {
        case cut
        case cutOneWay
        case heal
        case pause
        case crash
        case crashAll
        case damage
        case failSync
        case fillDisk
        case slowDisk
        case loseDisk
        case change
        case compact
        case shiftClock
        case campaign
        case transfer
        case forgetLeader
        case quiesce
        case wake
        case report
    }

    func injectFault() {
        let interval = 2 * conditions.faultInterval
        queue.add(.fault, at: time + random.number(in: 1...interval))
        let candidates = possibleFaults
        guard !candidates.isEmpty else { return }
        perform(random.pick(candidates))
    }

    /// The enabled faults, each repeated in proportion to its probability.
    private var possibleFaults: [Fault] {
        let faults = conditions.faults
        var candidates: [Fault] = []
        if faults.contains(.partitions) { candidates += [.cut, .cut, .heal, .heal] }
        if faults.contains(.oneWayPartitions) { candidates += [.cutOneWay, .heal] }
        if faults.contains(.pauses) { candidates += [.pause] }
        if faults.contains(.crashes) { candidates += [.crash, .crash, .crash] }
        if faults.contains(.crashes) && random.oneIn(4) { candidates += [.crashAll] }
        if faults.contains(.damage) { candidates += [.damage] }
        if faults.contains(.syncErrors) { candidates += [.failSync] }
        if faults.contains(.fullDisks) { candidates += [.fillDisk] }
        if faults.contains(.slowDisks) { candidates += [.slowDisk] }
        if faults.contains(.lostDisks) && random.oneIn(8) { candidates += [.loseDisk] }
        if faults.contains(.membership) { candidates += [.change, .change, .change] }
        if faults.contains(.snapshots) { candidates += [.compact, .compact, .report] }
        if faults.contains(.clocks) { candidates += [.shiftClock] }
        if faults.contains(.leadership) {
            candidates += [.transfer, .quiesce, .wake, .report]
            // Both bypass a leader's lease.
            if !usesLeases { candidates += [.campaign, .forgetLeader] }
        }
        return candidates
    }

    private func perform(_ fault: Fault) {
        let replica = random.oneIn(3) ? leader ?? random.pick(replicas) : random.pick(replicas)
        narrate?("\(time) fault: \(fault) \(replica.id)")
        switch fault {
        case .cut: cut(around: replica)
        case .cutOneWay: cutOneWay()
        case .heal: for position in blocked.indices { blocked[position] = false }
        case .pause: pause(replica)
        case .crash: crashAnywhere(replica, downFor: random.pick([5, 200, 3_000]))
        case .crashAll:
            for replica in replicas { crashAnywhere(replica, downFor: random.number(in: 1...900)) }
        case .damage: damage(replica)
        case .failSync: replica.disk.failsNextSync = replica.isUp
        case .fillDisk: fillDisk(of: replica)
        case .slowDisk:
            replica.disk.slowness = 10
            queue.add(
                .diskRecovered(position: replica.position),
                at: time + random.below(3_000) + 1
            )
        case .loseDisk: loseDisk(of: replica)
        case .change: proposeChange()
        case .compact: compact(replica, keeping: random.pick([0, 0, 1, 5]))
        case .shiftClock: replica.tickPeriod = drawTickPeriod()
        case .campaign, .transfer, .forgetLeader, .quiesce, .wake, .report:
            meddle(fault, with: replica)
        }
    }

    private func meddle(_ fault: Fault, with replica: SimulatedReplica) {
        let other = random.pick(replicas).id
        let isGood = random.oneIn(2)
        with(replica) { node in
            switch fault {
            case .campaign: node.campaign()
            case .transfer: try? node.transferLeadership(to: other)
            case .forgetLeader: node.forgetLeader()
            case .quiesce: node.quiesce()
            case .wake: node.wake()
            case .report where isGood: node.reportUnreachable(other)
            default: node.reportSnapshot(other, success: isGood)
            }
        }
        // Followers that quiesced under a leader that then crashed are woken sooner or later.
        if random.oneIn(2) { for other in replicas { with(other) { $0.wake() } } }
    }

    // MARK: - Network

    private func cut(around replica: SimulatedReplica) {
        let count = replicas.count
        var side = [Bool](repeating: false, count: count)
        side[replica.position] = true
        if random.oneIn(2) {
            for position in 0..<count where random.oneIn(2) { side[position].toggle() }
        }
        for from in 0..<count {
            for to in 0..<count where side[from] != side[to] { blocked[from * count + to] = true }
        }
    }

    private func cutOneWay() {
        for position in blocked.indices where random.oneIn(5) { blocked[position] = true }
    }

    // MARK: - Processes

    private func pause(_ replica: SimulatedReplica) {
        guard replica.isUp else { return }
        // Its pending events, ticks included, wait for the end of the current pause, so a shorter
        // pause must not end it early.
        replica.pausedUntil = max(replica.pausedUntil, time + random.pick([50, 500, 3_000]))
        // Its clock was paused too, and it detects that when it resumes.
        if usesLeases { with(replica) { $0.onClockStall() } }
    }

    // MARK: - Disks

    /// Whether every configuration in force keeps a sound majority without this replica.
    func canSpare(_ replica: SimulatedReplica) -> Bool {
        isHealable { $0 !== replica && self.isSound($0) }
    }

    func isSound(_ replica: SimulatedReplica) -> Bool {
        !replica.isLost && !replica.disk.isDamaged && replica.disk.abstainUntil == nil
            && !(replica.isUp && replica.node.isAbstaining)
    }

    /// Whether these replicas are a majority of every configuration that some replica uses, or will
    /// use once it has applied its log.
    func isHealable(_ isSound: (SimulatedReplica) -> Bool) -> Bool {
        func decides(_ membership: Membership) -> Bool {
            membership.isDecided { id in replicas.contains { $0.id == id && isSound($0) } }
        }
        for replica in replicas where !replica.isLost {
            let image = replica.disk.written
            guard let metadata = image.snapshot?.metadata else { continue }
            let applied = replica.isUp ? replica.machine.index : metadata.index
            var membership = metadata.membership
            for entry in image.entries
            where entry.kind == .configuration && entry.index > metadata.index {
                guard let change = try? ConfigurationChange(decoding: entry.payload),
                    let next = try? membership.applying(change)
                else { continue }
                if entry.index > applied && !decides(membership) { return false }
                membership = next
            }
            if !decides(membership) { return false }
        }
        return true
    }

    private func damage(_ replica: SimulatedReplica) {
        guard !replica.isLost, canSpare(replica) else { return }
        if random.oneIn(6) {
            replica.disk.damageSnapshot()
        } else {
            // A misdirected write damages two entries: the one it hit and the one it missed.
            replica.disk.damageEntries(random.number(in: 1...2))
        }
        if random.oneIn(2) { crashAnywhere(replica, downFor: random.number(in: 1...500)) }
    }

    private func fillDisk(of replica: SimulatedReplica) {
        guard replica.isUp else { return }
        replica.disk.isFull = true
        queue.add(.diskRecovered(position: replica.position), at: time + random.below(3_000) + 1)
        // A leader that cannot write hands over.
        let other = random.pick(replicas).id
        with(replica) { node in
            if node.role == .leader { try? node.transferLeadership(to: other) }
        }
    }

    private func loseDisk(of replica: SimulatedReplica) {
        guard !replica.isLost, canSpare(replica) else { return }
        crashAnywhere(replica, downFor: 1)
        replica.isLost = true
    }

    // MARK: - Membership

    private func proposeChange() {
        guard let leader else { return }
        let membership = leader.node.membership
        if membership.isJoint && !random.oneIn(4) {
            with(leader) { _ = try? $0.propose(.leaveJoint) }
            return
        }
        let kinds: [ConfigurationChange.Step.Kind] = [.addVoter, .addVoter, .addLearner]
        var steps: [ConfigurationChange.Step] = []
        for _ in 0..<random.pick([1, 1, 2, 3]) {
            let kind = random.oneIn(3) ? .removeReplica : random.pick(kinds)
            let candidates = replicas.filter { !$0.isLost || kind == .removeReplica }
            steps.append(ConfigurationChange.Step(kind, random.pick(candidates).id))
        }
        let change = ConfigurationChange(
            steps,
            transition: random.pick([.automatic, .automatic, .jointImplicit, .jointExplicit])
        )
        guard let next = try? membership.applying(change),
            next.isDecided(by: { id in self.replicas.contains { $0.id == id && self.isSound($0) } })
        else { return }
        with(leader) { node in
            _ = try? node.propose(change)
            // An immediate second change, which must be refused.
            if self.random.oneIn(3) { _ = try? node.propose(change) }
        }
    }
}
