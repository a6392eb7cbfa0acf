import Bytes
import Platform
import Raft

/// A message in flight, flat, as it is printed.
struct MessageState {
    var from: UInt64 = 0
    var to: UInt64 = 0
    var term: UInt64 = 0
    var logTerm: UInt64 = 0
    var index: UInt64 = 0
    var commit: UInt64 = 0
    var type = ""
    var reject = false
    var hint: UInt64 = 0
    var entries: [RaftEntry] = []
    var snapshot: UInt64 = 0

    init(_ message: ScriptMessage) {
        from = message.to.rawValue
        to = message.to.rawValue
        term = message.term.rawValue
        switch message.content {
        case .message(let message):
            from = message.from.rawValue
            describe(message.body)
        case .ownVote(_, let isPreVote):
            type = isPreVote ? "MsgPreVoteResp" : "MsgVoteResp"
        case .ownAppend(_, let through):
            type = "MsgAppResp"
            index = through.rawValue
        case .written(_, let lastIndex, let lastTerm):
            type = "MsgStorageAppendResp"
            from = .max
            index = lastIndex.rawValue
            logTerm = lastTerm.rawValue
        case .applied(let entries):
            type = "MsgStorageApplyResp"
            from = .max - 1
            self.entries = entries
        }
    }

    private mutating func describe(_ body: Message.Body) {
        switch body {
        case .append(let append):
            type = "MsgApp"
            index = append.previousIndex.rawValue
            logTerm = append.previousTerm.rawValue
            commit = append.commit.rawValue
            entries = append.entries
        case .appendResponse(let response):
            type = "MsgAppResp"
            index = response.index.rawValue
            reject = response.rejection != nil
            hint = response.rejection?.index.rawValue ?? 0
            logTerm = response.rejection?.term.rawValue ?? 0
        case .vote(let request):
            type = "MsgVote"
            describe(request)
        case .preVote(let request):
            type = "MsgPreVote"
            describe(request)
        case .voteResponse(let granted, _):
            type = "MsgVoteResp"
            reject = !granted
        case .preVoteResponse(let granted, _):
            type = "MsgPreVoteResp"
            reject = !granted
        case .heartbeat(let heartbeat):
            type = "MsgHeartbeat"
            commit = heartbeat.commit.rawValue
        case .heartbeatResponse: type = "MsgHeartbeatResp"
        case .snapshot(let snapshot):
            type = "MsgSnap"
            self.snapshot = snapshot.metadata.index.rawValue
        case .timeoutNow: type = "MsgTimeoutNow"
        case .lostEntries: type = "MsgLostEntries"
        case .transferLeader: type = "MsgTransferLeader"
        case .readIndex: type = "MsgReadIndex"
        case .readIndexResponse(let index, _):
            type = "MsgReadIndexResp"
            self.index = index.rawValue
        case .propose(let proposals):
            type = "MsgProp"
            entries = proposals.map {
                RaftEntry(index: .zero, term: .zero, kind: $0.kind, payload: $0.payload)
            }
        }
    }

    private mutating func describe(_ request: Message.VoteRequest) {
        index = request.lastIndex.rawValue
        logTerm = request.lastTerm.rawValue
    }

    var json: JSONValue {
        .omittingNil([
            "From": .unsigned(from), "To": .unsigned(to), "Term": .unsigned(term),
            "LogTerm": .unsigned(logTerm), "Index": .unsigned(index), "Commit": .unsigned(commit),
            "Vote": .unsigned(0), "Type": .string(type), "Reject": .bool(reject),
            "Hint": .unsigned(hint), "Ents": entries.isEmpty ? nil : .list(entries.map(\.json)),
            "Snap": .unsigned(snapshot),
        ])
    }
}

extension JSONValue {
    fileprivate static func unsigned(_ number: UInt64) -> Self { .literal("\(number)") }

    /// An array, or null without elements.
    fileprivate static func list(_ items: [Self]) -> Self { items.isEmpty ? .null : .array(items) }

    fileprivate static func omittingNil(_ members: KeyValuePairs<String, Self?>) -> Self {
        .object(members.compactMap { name, value in value.map { (name, $0) } })
    }

    /// A script's own text, in which a carriage return is written as `\u000d`.
    fileprivate static func script(_ text: String) -> Self {
        let parts = text.unicodeScalars.split(separator: "\r", omittingEmptySubsequences: false)
            .map { String(JSONText.quoted(String($0)).unicodeScalars.dropFirst().dropLast()) }
        return .literal("\"" + parts.joined(separator: "\\u000d") + "\"")
    }
}

extension ScriptCluster {
    /// The whole state as one line of JSON.
    package func state(after directive: Directive, file: String) -> String {
        JSONValue.object([
            "File": .script(file), "Pos": .script("testdata/\(file):\(directive.line)"),
            "Cmd": .script(directive.command),
            "Args": .list(directive.arguments.map { .script($0.text) }),
            "Input": .script(directive.input), "Nodes": .list(replicas.map(\.json)),
            "Net": .list(network.map { MessageState($0).json }),
        ]).text
    }
}

extension ScriptReplica {
    var json: JSONValue {
        let status = node.status
        let learners = status.membership.learners.map { "\($0):{}" }
        let progress = JSONValue.object(status.peers.map { ("\($0.id)", $0.json) })
        return .omittingNil([
            "ID": .unsigned(status.id.rawValue), "Role": .string(status.role.name),
            "Term": .unsigned(status.term.rawValue), "Vote": .unsigned(status.vote?.rawValue ?? 0),
            "Lead": .unsigned(status.leader?.rawValue ?? 0),
            "Commit": .unsigned(status.commit.rawValue),
            "Applied": .unsigned(status.applied.rawValue),
            "First": .unsigned(log.firstIndex.rawValue), "Last": .unsigned(log.lastIndex.rawValue),
            "Stable": .list(log.entries.map(\.json)),
            "Voters": .string(status.membership.voters.parenthesized),
            "VotersOut": .string(status.membership.outgoingVoters.parenthesized),
            "Learners": .string("map[\(learners.joined(separator: " "))]"),
            "Progress": status.role == .leader ? progress : nil, "HasReady": .bool(node.hasReady),
        ])
    }
}

extension PeerStatus {
    var json: JSONValue {
        let (name, snapshot): (String, UInt64) =
            switch state {
            case .probe: ("StateProbe", 0)
            case .replicate: ("StateReplicate", 0)
            case .snapshot(let index): ("StateSnapshot", index.rawValue)
            }
        return .object([
            "Match": .unsigned(match.rawValue), "Next": .unsigned(next.rawValue),
            "State": .string(name), "Inflight": .integer(inflightMessages),
            "Paused": .bool(isPaused), "Active": .bool(isRecentlyActive),
            "Snap": .unsigned(snapshot),
        ])
    }
}

extension RaftRole {
    var name: String {
        switch self {
        case .follower: "Follower"
        case .preCandidate: "PreCandidate"
        case .candidate: "Candidate"
        case .leader: "Leader"
        }
    }
}

extension [ReplicaID] {
    var parenthesized: String { "(\(map(\.description).joined(separator: " ")))" }
}

extension RaftEntry {
    var json: JSONValue {
        let data = kind == .configuration ? changeBytes : payload.bytes
        return .omittingNil([
            "i": .unsigned(index.rawValue), "t": .unsigned(term.rawValue), "k": .string(kindName),
            "d": data.isEmpty ? nil : .string(data.hexadecimal),
        ])
    }

    private var change: ConfigurationChange? { try? ConfigurationChange(decoding: payload) }

    private var kindName: String {
        guard kind == .configuration else { return "EntryNormal" }
        return change?.transition == .simple ? "EntryConfChange" : "EntryConfChangeV2"
    }

    /// The change in the encoding the transcripts print: field tags and varints.
    private var changeBytes: [UInt8] {
        guard !payload.isEmpty, let change else { return [] }
        if change.transition == .simple, let step = change.steps.first {
            return [0x10, step.kind.number, 0x18] + varint(step.replica.rawValue)
        }
        var bytes: [UInt8] = [0x08, change.transition.rawValue]
        for step in change.steps {
            let inner = [0x08, step.kind.number, 0x10] + varint(step.replica.rawValue)
            bytes += [0x12, UInt8(inner.count)] + inner
        }
        return bytes
    }

    private func varint(_ value: UInt64) -> [UInt8] {
        var value = value
        var bytes: [UInt8] = []
        while value >= 0x80 {
            bytes.append(UInt8(truncatingIfNeeded: value) | 0x80)
            value >>= 7
        }
        return bytes + [UInt8(value)]
    }
}

extension ConfigurationChange.Step.Kind {
    var number: UInt8 {
        switch self {
        case .addVoter: 0
        case .removeReplica: 1
        case .update: 2
        case .addLearner: 3
        }
    }
}
