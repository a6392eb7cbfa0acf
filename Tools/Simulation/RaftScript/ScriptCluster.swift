import Raft

/// A small group of replicas driven directive by directive.
///
/// | directive | does |
/// |---|---|
/// | `add-nodes N voters=(…) learners=(…) index=I …` | N new replicas, numbered on |
/// | `campaign N`, `forget-leader N` | as if the timeout had passed, the leader were unknown |
/// | `propose N TEXT`, `propose-conf-change N [v1=true] [transition=…]` | at replica N |
/// | `process-ready N…` | takes a Ready, writes and applies it, sends its messages |
/// | `process-append-thread N…`, `process-apply-thread N…` | with `async-storage-writes=true` |
/// | `deliver-msgs N… [type=T] [drop=(…)]` | delivers, or loses, what is on its way to them |
/// | `stabilize [N…]` | all of this until nothing is left to do |
/// | `tick-election N`, `tick-heartbeat N` | as many ticks as make a timeout |
/// | `set-randomized-election-timeout N timeout=T` | |
/// | `compact N I`, `send-snapshot N M` | |
/// | `transfer-leadership from=N to=M`, `report-unreachable N M` | |
/// | `raft-state`, `raft-log N`, `status N`, `log-level L` | nothing: the state is printed anyway |
package struct ScriptCluster {
    static let electionTicks = 3
    static let heartbeatTicks = 1

    var replicas: [ScriptReplica] = []
    var network: [ScriptMessage] = []

    package init() {}

    /// Runs one directive.
    package mutating func run(_ directive: Directive) throws(ScriptError) {
        guard directive.input.isEmpty || directive.command == "propose-conf-change" else {
            throw ScriptError(
                line: directive.line + 1,
                reason: "\(directive.command) takes no input; is an empty line missing?"
            )
        }
        switch directive.command {
        case "add-nodes":
            try addReplicas(directive)
        case "log-level", "raft-log", "raft-state", "status", "_breakpoint":
            break
        case "deliver-msgs":
            try deliver(directive)
        case "stabilize":
            try stabilize(directive)
        case "process-ready":
            for slot in try slots(directive) { processReady(slot) }
        case "process-append-thread":
            for slot in try slots(directive) { network += replicas[slot].processAppendThread() }
        case "process-apply-thread":
            for slot in try slots(directive) { network += replicas[slot].processApplyThread() }
        case "transfer-leadership":
            let source = try slot(directive, key: "from")
            let target = replicas[try slot(directive, key: "to")].id
            try? replicas[source].node.transferLeadership(to: target)
        default:
            try runAtOne(directive)
        }
    }

    /// Directives that concern one replica, the first number they name.
    private mutating func runAtOne(_ directive: Directive) throws(ScriptError) {
        let slot = try slot(directive, word: 0)
        switch directive.command {
        case "campaign":
            replicas[slot].node.campaign()
        case "forget-leader":
            replicas[slot].node.forgetLeader()
        case "propose":
            propose(directive.words.dropFirst().joined(separator: " "), at: slot)
        case "propose-conf-change":
            try proposeChange(directive, at: slot)
        case "tick-election":
            for _ in 0..<Self.electionTicks { replicas[slot].node.tick() }
        case "tick-heartbeat":
            for _ in 0..<Self.heartbeatTicks { replicas[slot].node.tick() }
        case "set-randomized-election-timeout":
            replicas[slot].node.setElectionTimeout(ticks: try number(directive, key: "timeout"))
        case "compact":
            let index = LogIndex(UInt64(try number(directive, word: 1)))
            guard index <= replicas[slot].node.applied, replicas[slot].log.compact(through: index)
            else {
                throw ScriptError(line: directive.line, reason: "nothing to compact at \(index)")
            }
        case "report-unreachable":
            let peer = replicas[try self.slot(directive, word: 1)].id
            replicas[slot].node.reportUnreachable(peer)
        case "send-snapshot":
            try sendSnapshot(directive, from: slot)
        default:
            throw ScriptError(line: directive.line, reason: "no directive \(directive.command)")
        }
    }

    // MARK: - Proposing

    private mutating func propose(_ text: String, at slot: Int) {
        let payload = RaftPayload(copying: Array(text.utf8))
        do throws(RaftProposalError) {
            try replicas[slot].node.propose(payload)
        } catch .notLeader {
            try? replicas[slot].node.forwardProposal([payload])
        } catch {
            // Dropped, as a client would find out by waiting.
        }
    }

    private mutating func proposeChange(
        _ directive: Directive,
        at slot: Int
    ) throws(ScriptError) {
        let change = try change(directive)
        do throws(RaftProposalError) {
            try replicas[slot].node.propose(change)
        } catch .notLeader {
            try? replicas[slot].node.forwardProposal(change)
        } catch {
            replicas[slot].refused(error)
        }
    }

    private func change(_ directive: Directive) throws(ScriptError) -> ConfigurationChange {
        var steps: [ConfigurationChange.Step] = []
        for word in directive.input.split(whereSeparator: \.isWhitespace) {
            let kinds: [Character: ConfigurationChange.Step.Kind] = [
                "v": .addVoter, "l": .addLearner, "r": .removeReplica, "u": .update,
            ]
            guard let letter = word.first, let kind = kinds[letter],
                let id = UInt64(word.dropFirst())
            else { throw ScriptError(line: directive.line, reason: "no change \(word)") }
            steps.append(ConfigurationChange.Step(kind, ReplicaID(id)))
        }
        if directive.values("v1") == ["true"] {
            return ConfigurationChange(steps, transition: .simple)
        }
        switch directive.values("transition")?.first ?? "auto" {
        case "auto": return ConfigurationChange(steps)
        case "implicit": return ConfigurationChange(steps, transition: .jointImplicit)
        case "explicit": return ConfigurationChange(steps, transition: .jointExplicit)
        case let other:
            throw ScriptError(line: directive.line, reason: "no transition \(other)")
        }
    }

    private mutating func sendSnapshot(
        _ directive: Directive,
        from slot: Int
    ) throws(ScriptError) {
        let target = replicas[try self.slot(directive, word: 1)].id
        let source = replicas[slot]
        guard let snapshot = source.log.latestSnapshot else { return }
        let message = Message(
            from: source.id,
            to: target,
            term: source.node.term,
            body: .snapshot(snapshot)
        )
        network.append(ScriptMessage(to: target, term: message.term, content: .message(message)))
    }

    // MARK: - Moving on

    private mutating func processReady(_ slot: Int) {
        network += replicas[slot].processReady()
    }

    private mutating func deliver(_ directive: Directive) throws(ScriptError) {
        let type = directive.values("type")?.first
        for slot in try slots(directive) { deliver(to: replicas[slot].id, type: type) }
        for word in directive.values("drop") ?? [] {
            guard let id = UInt64(word) else {
                throw ScriptError(line: directive.line, reason: "no replica \(word)")
            }
            network.removeAll { message in
                message.to == ReplicaID(id) && !message.isLocal
                    && (type == nil || MessageState(message).type == type)
            }
        }
    }

    /// Delivers the messages in flight to a replica, and returns whether there were any.
    @discardableResult
    private mutating func deliver(to id: ReplicaID, type: String? = nil) -> Bool {
        func concerns(_ message: ScriptMessage) -> Bool {
            message.to == id && (type == nil || MessageState(message).type == type)
        }
        let mine = network.filter(concerns)
        guard !mine.isEmpty, let slot = replicas.firstIndex(where: { $0.id == id }) else {
            return false
        }
        network.removeAll(where: concerns)
        for message in mine { replicas[slot].deliver(message) }
        return true
    }

    private mutating func stabilize(_ directive: Directive) throws(ScriptError) {
        var slots = try slots(directive)
        if slots.isEmpty { slots = Array(replicas.indices) }
        for _ in 0..<100_000 {
            var isDone = true
            for slot in slots where replicas[slot].node.hasReady {
                processReady(slot)
                isDone = false
            }
            for slot in slots where deliver(to: replicas[slot].id) { isDone = false }
            for slot in slots where !replicas[slot].appendWork.isEmpty {
                while !replicas[slot].appendWork.isEmpty {
                    network += replicas[slot].processAppendThread()
                }
                isDone = false
            }
            for slot in slots where !replicas[slot].applyWork.isEmpty {
                while !replicas[slot].applyWork.isEmpty {
                    network += replicas[slot].processApplyThread()
                }
                isDone = false
            }
            if isDone { return }
        }
        throw ScriptError(line: directive.line, reason: "it never becomes stable")
    }

    // MARK: - Reading arguments

    /// The replicas named by words.
    private func slots(_ directive: Directive) throws(ScriptError) -> [Int] {
        var slots: [Int] = []
        for word in directive.words { slots.append(try slot(word, directive)) }
        return slots
    }

    private func slot(_ directive: Directive, word: Int) throws(ScriptError) -> Int {
        let words = directive.words
        guard word < words.count else {
            throw ScriptError(line: directive.line, reason: "it names no replica")
        }
        return try slot(words[word], directive)
    }

    private func slot(_ directive: Directive, key: String) throws(ScriptError) -> Int {
        guard let value = directive.values(key)?.first else {
            throw ScriptError(line: directive.line, reason: "\(key) is missing")
        }
        return try slot(value, directive)
    }

    private func slot(_ word: String, _ directive: Directive) throws(ScriptError) -> Int {
        guard let id = Int(word), id >= 1, id <= replicas.count else {
            throw ScriptError(line: directive.line, reason: "no replica \(word)")
        }
        return id - 1
    }

    private func number(_ directive: Directive, word: Int) throws(ScriptError) -> Int {
        let words = directive.words
        guard word < words.count, let number = Int(words[word]), number >= 0 else {
            throw ScriptError(line: directive.line, reason: "argument \(word) is not a number")
        }
        return number
    }

    private func number(_ directive: Directive, key: String) throws(ScriptError) -> Int {
        guard let value = directive.values(key)?.first, let number = Int(value), number >= 0 else {
            throw ScriptError(line: directive.line, reason: "\(key) is not a number")
        }
        return number
    }
}
