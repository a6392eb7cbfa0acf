import NodeCore
import Platform
import Synchronization

/// Limits how many of a node's writers hold records and letters in memory at once; first come,
/// first served.
final class RoundLimit: Sendable {
    private let limit: Int
    private let state: Mutex<(free: Int, waiting: Queue<Signal>)>

    init(_ limit: Int) {
        self.limit = limit
        state = Mutex((limit, Queue()))
    }

    /// ``release()`` must follow.
    func acquire() async {
        let signal: Signal? = state.withLock {
            guard $0.free == 0 else {
                $0.free -= 1
                return nil
            }
            let signal = Signal()
            $0.waiting.append(signal)
            return signal
        }
        await signal?.wait()
    }

    func release() {
        let next: Signal? = state.withLock {
            precondition($0.free < limit, "a round ends while all \(limit) are free")
            if $0.waiting.isEmpty { $0.free += 1 }
            return $0.waiting.popFirst()
        }
        next?.fire()
    }
}
