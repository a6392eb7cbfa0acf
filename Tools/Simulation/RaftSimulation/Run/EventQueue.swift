/// One scheduled event.
enum Action {
    /// The message that waits in this slot arrives.
    case deliver(slot: Int)
    /// The sync that a replica's disk began is done.
    case synced(position: Int, incarnation: Int)
    case apply(position: Int, incarnation: Int)
    case tick(position: Int, incarnation: Int)
    /// A replica's log becomes readable after a deferred read.
    case readable(position: Int, incarnation: Int)
    case restart(position: Int)
    /// A full disk has space again, a slow one is fast again.
    case diskRecovered(position: Int)
    /// A client proposes or reads.
    case client
    /// A fault is injected or healed.
    case fault
}

/// Actions in the order of their times; those of the same time in insertion order.
struct EventQueue {
    private struct Item {
        var time: Int
        var order: Int
        var action: Action

        static func < (left: Item, right: Item) -> Bool {
            left.time < right.time || (left.time == right.time && left.order < right.order)
        }
    }

    private var heap: [Item] = []
    private var nextOrder = 0

    var count: Int { heap.count }

    mutating func add(_ action: Action, at time: Int) {
        var hole = heap.count
        let item = Item(time: time, order: nextOrder, action: action)
        nextOrder += 1
        heap.append(item)
        while hole > 0 {
            let parent = (hole - 1) / 2
            if heap[parent] < item { break }
            heap[hole] = heap[parent]
            hole = parent
        }
        heap[hole] = item
    }

    mutating func removeFirst() -> (time: Int, action: Action)? {
        guard let first = heap.first, let last = heap.popLast() else { return nil }
        if heap.isEmpty { return (first.time, first.action) }
        var hole = 0
        while true {
            var child = 2 * hole + 1
            if child >= heap.count { break }
            if child + 1 < heap.count && heap[child + 1] < heap[child] { child += 1 }
            if last < heap[child] { break }
            heap[hole] = heap[child]
            hole = child
        }
        heap[hole] = last
        return (first.time, first.action)
    }
}
