import KafkaProtocol
import NodeCore
import Synchronization

/// The acknowledgements of one request, from any loop until all are committed or have failed.
package final class AcknowledgementWait: Sendable {
    /// One partition's part.
    struct Slot {
        fileprivate let wait: AcknowledgementWait
        fileprivate let index: Int

        func finish(_ error: ShareError?) {
            let isLast = wait.state.withLock {
                precondition($0.remaining > 0, "partition \(index) finishes after all have")
                $0.errors[index] = error
                $0.remaining -= 1
                return $0.remaining == 0
            }
            if isLast { wait.signal.fire() }
        }
    }

    /// Fires once all have finished.
    package let signal = Signal()
    private let state: Mutex<(errors: [ShareError?], remaining: Int)>

    package init(partitions count: Int) {
        state = Mutex((Array(repeating: ShareError(.requestTimedOut), count: count), count))
    }

    /// Per partition: `nil` once committed, and a timeout while the outcome is not known.
    package var errors: [ShareError?] { state.withLock { $0.errors } }

    func slot(_ index: Int) -> Slot { Slot(wait: self, index: index) }
}
