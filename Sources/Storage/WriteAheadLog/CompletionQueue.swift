import Platform
import Synchronization

/// The results that wait for one event loop, which gets all of them with one wake-up.
///
/// Its two arrays alternate, so a steady load allocates nothing.
final class CompletionQueue: @unchecked Sendable {
    // Unchecked: `running` is confined to the loop, and `hasNews` to the commit that is ending.
    private struct Item {
        let completion: WALBatch.Completion
        let result: Result<[WALPosition], WALError>
    }

    let loop: EventLoop
    private let waiting = Mutex<[Item]>([])
    private var running: [Item] = []
    private var hasNews = false

    init(_ loop: EventLoop) { self.loop = loop }

    func add(_ result: Result<[WALPosition], WALError>, for batch: WALBatch) {
        let item = Item(completion: batch.completion, result: result)
        waiting.withLock { $0.append(item) }
        hasNews = true
    }

    /// Schedules the added completions to run on the loop, in order.
    func deliver() {
        guard hasNews else { return }
        hasNews = false
        loop.execute { [self] in runCompletions() }
    }

    private func runCompletions() {
        waiting.withLock { swap(&$0, &running) }
        for item in running { item.completion(item.result) }
        running.removeAll(keepingCapacity: true)
    }
}

/// A ``CompletionQueue`` per loop that has submitted a batch.
final class CompletionQueues: @unchecked Sendable {
    // Unchecked: confined to the commit that is ending, of which there is one at a time.
    private var queues: [CompletionQueue] = []

    func add(_ result: Result<[WALPosition], WALError>, for batch: WALBatch) {
        let known = queues.first { $0.loop === batch.loop }
        let queue = known ?? CompletionQueue(batch.loop)
        if known == nil { queues.append(queue) }
        queue.add(result, for: batch)
    }

    func deliver() { for queue in queues { queue.deliver() } }
}
