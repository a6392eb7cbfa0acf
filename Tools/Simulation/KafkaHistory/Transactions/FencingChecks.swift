/// Nothing succeeds that a producer begins after a successor has initialized its transactional id.
///
/// A successor is a process whose first initialization began after the producer's had succeeded.
struct FencingChecks {
    private enum Request: Hashable {
        case initialize, commit
        case produce(id: Int)
    }

    private struct Instance {
        /// The holders of the transactional id when this instance first asked for it; `nil` once it
        /// has it.
        var predecessors: [String]?
        var successor: String?
        /// The requests that the instance has sent since it was fenced.
        var lateRequests: Set<Request> = []
    }

    private var instances: [String: Instance] = [:]
    /// By transactional id, the initialized processes that are not known to be fenced.
    private var holders: [String: [String]] = [:]

    static func check(
        _ events: [HistoryEvent],
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        var checks = FencingChecks()
        for event in events {
            switch event.what {
            case .transaction(.initialize(let phase, let process, let id)):
                checks.initialize(phase, process, id)
                checks.take(phase, .initialize, process, violate)
            case .transaction(.commit(let phase, let process)):
                checks.take(phase, .commit, process, violate)
            case .sends(let process, let id, _, _, _, _):
                checks.take(.invoke, .produce(id: id), process, violate)
            case .sent(let phase, let process, let id, _, _):
                checks.take(phase, .produce(id: id), process, violate)
            default: continue
            }
        }
    }

    private mutating func initialize(_ phase: HistoryEvent.Phase, _ process: String, _ id: String) {
        if phase == .invoke, instances[process] == nil {
            instances[process] = Instance(predecessors: holders[id] ?? [])
        }
        guard phase == .ok, let predecessors = instances[process]?.predecessors else { return }
        instances[process]?.predecessors = nil
        for zombie in predecessors { instances[zombie]?.successor = process }
        holders[id] = (holders[id] ?? []).filter { !predecessors.contains($0) } + [process]
    }

    private mutating func take(
        _ phase: HistoryEvent.Phase,
        _ request: Request,
        _ process: String,
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        guard let successor = instances[process]?.successor else { return }
        if phase == .invoke {
            instances[process]?.lateRequests.insert(request)
        } else if instances[process]?.lateRequests.remove(request) != nil, phase == .ok {
            violate(.zombieNotFenced, "\(process) could \(request) after \(successor) had begun")
        }
    }
}
