import KafkaProtocol
import Platform

/// A request that waits for its reply.
struct Caller {
    let token: ReplyToken
    let failure: (ErrorCode) -> GroupReply

    func fail(_ code: ErrorCode, _ effects: inout GroupEffects) {
        effects.replies.append((token, failure(code)))
    }
}

/// Orders the decisions on each group, so that none is made while a sequential write is in flight.
///
/// Every decision therefore sees the state that the log has, and a failed write leaves nothing to undo.
final class DecisionQueue {
    typealias Decision = (inout GroupEffects, _ now: Uptime) -> Void

    private let writes: GroupContext.Writes
    private var writing: Set<String> = []
    private var waiting: [String: ArraySlice<(caller: Caller?, decision: Decision)>] = [:]

    init(_ writes: GroupContext.Writes) { self.writes = writes }

    func isWriting(_ group: String) -> Bool { writing.contains(group) }

    /// Makes the decision now, or once the earlier ones on the group are committed.
    func submit(
        on group: String,
        for caller: Caller?,
        now: Uptime,
        _ effects: inout GroupEffects,
        _ decision: @escaping Decision
    ) {
        guard isWriting(group) else { return decision(&effects, now) }
        waiting[group, default: []].append((caller, decision))
    }

    /// Writes a decision's records; `completion` runs before the next decision on the group.
    func write(
        _ records: [CoordinatorRecord],
        of group: String,
        _ effects: inout GroupEffects,
        then completion: @escaping GroupContext.Writes.Completion
    ) {
        let wasIdle = writing.insert(group).inserted
        precondition(wasIdle, "a second sequential write of one group")
        writes.add(records, kind: .sequential, to: &effects) { [unowned self] code, effects, now in
            writing.remove(group)
            // Only these two errors make the clients of a group try again.
            let isKnown = code == .none || code == .notCoordinator
            completion(isKnown ? code : .coordinatorNotAvailable, &effects, now)
            while !isWriting(group), let next = waiting[group]?.popFirst() {
                next.decision(&effects, now)
            }
            if waiting[group]?.isEmpty == true { waiting[group] = nil }
        }
    }

    func failWaiting(with code: ErrorCode, _ effects: inout GroupEffects) {
        for (_, queue) in waiting.sorted(by: { $0.key < $1.key }) {
            for entry in queue { entry.caller?.fail(code, &effects) }
        }
        waiting = [:]
    }
}
