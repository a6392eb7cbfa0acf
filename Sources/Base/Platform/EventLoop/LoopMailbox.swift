import Synchronization

/// Carries work from one event loop to another, in order, in one batch per turn.
///
/// Its arrays are swapped and reused, so a steady load allocates nothing.
final class LoopMailbox: @unchecked Sendable {
    // Unchecked: `running` is confined to the destination, and the rest except `sent` to the
    // source.

    /// A bare closure would be wrapped whenever it enters or leaves an array.
    private struct Item {
        let body: @Sendable () -> Void
    }

    /// `nil` between turns, or two loops would keep each other alive.
    private var destination: EventLoop?
    private var gathered: [Item] = []
    private let sent = Mutex<[Item]>([])
    private var running: [Item] = []

    var isEmpty: Bool { gathered.isEmpty }

    func add(for loop: EventLoop, _ body: @escaping @Sendable () -> Void) {
        if destination == nil { destination = loop }
        precondition(destination === loop, "two event loops with index \(loop.index)")
        gathered.append(Item(body: body))
    }

    func send() {
        guard let destination = destination.take() else { return }
        let isScheduled = sent.withLock { sent in
            guard !sent.isEmpty else {
                swap(&sent, &gathered)
                return false
            }
            sent.append(contentsOf: gathered)
            gathered.removeAll(keepingCapacity: true)
            return true
        }
        if !isScheduled { destination.execute { [self] in run() } }
    }

    private func run() {
        sent.withLock { swap(&$0, &running) }
        for item in running { item.body() }
        running.removeAll(keepingCapacity: true)
    }
}
