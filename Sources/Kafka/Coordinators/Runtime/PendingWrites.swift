import KafkaProtocol
import Platform

/// A shard's writes in flight, each with its completion.
final class PendingWrites<Reply: Sendable, Action: Sendable> {
    typealias Effects = CoordinatorEffects<Reply, Action>
    typealias Completion = (ErrorCode, inout Effects, _ now: Uptime) -> Void

    private var completions: [UInt64: Completion] = [:]
    private var nextID: UInt64 = 1

    func add(
        _ records: [CoordinatorRecord],
        kind: CoordinatorWrite.Kind,
        to effects: inout Effects,
        then completion: @escaping Completion
    ) {
        let id = nextID
        nextID += 1
        completions[id] = completion
        effects.writes.append(CoordinatorWrite(id: id, records: records, kind: kind))
    }

    /// Does nothing for a write that was already failed by ``failAll(with:into:)``.
    func finish(_ id: UInt64, _ code: ErrorCode, now: Uptime) -> Effects {
        var effects = Effects()
        completions.removeValue(forKey: id)?(code, &effects, now)
        return effects
    }

    /// Completes all writes in their order, when leadership is lost.
    func failAll(with code: ErrorCode, into effects: inout Effects) {
        let failed = completions.sorted { $0.key < $1.key }
        completions = [:]
        for (_, completion) in failed { completion(code, &effects, 0) }
        precondition(
            completions.isEmpty,
            "\(completions.count) writes began after leadership ended"
        )
    }
}
