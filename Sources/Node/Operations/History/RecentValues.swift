import Platform

/// The time that a node's sample covers.
struct SampleInterval: Sendable, Equatable {
    static let step = NodeActivity.intervalMilliseconds
    static let span = step * Int64(NodeActivity.maxSamples)

    /// The interval's end: a multiple of ``step``, so that nodes agree.
    var time: WallTime
    /// The interval's actual length; 0 if the node started within it, and so may have lost counts.
    var milliseconds: Milliseconds
    /// How many nodes the cluster had.
    var nodes: Int32

    func perSecond(_ count: Int64) -> Double {
        Double(count) * 1_000 / Double(milliseconds.rawValue)
    }
}

/// The values of keys over the last minutes.
///
/// Only changes are stored, so an idle key costs no more than its value. Beyond the limit the oldest
/// intervals are dropped, but never the newest.
struct RecentValues<Key: Hashable & Sendable, Value: Equatable & Sendable>: Sendable {
    /// Without a value, the key is removed.
    typealias Change = (key: Key, value: Value?)

    private struct Step {
        let interval: SampleInterval
        let changes: [Change]
        let bytes: Int
    }

    private(set) var latest: [Key: Value] = [:]
    /// The values before the first step.
    private var oldest: [Key: Value] = [:]
    private var steps: [Step] = []
    private(set) var bytes = 0
    /// The time of the last interval that was dropped for the limit.
    private var droppedUpTo = WallTime.min
    private let limit: Int
    private let heapBytes: @Sendable (Key, Value?) -> Int

    init(limit: Int, heapBytes: @escaping @Sendable (Key, Value?) -> Int = { _, _ in 0 }) {
        self.limit = limit
        self.heapBytes = heapBytes
    }

    /// Whether the memory limit has dropped intervals that would otherwise still be kept.
    var isShortened: Bool {
        steps.last.map { droppedUpTo > $0.interval.time - SampleInterval.span } ?? false
    }

    /// Adds an interval in which no other key has a value.
    mutating func append(_ interval: SampleInterval, all values: [Key: Value]) {
        let removed = latest.keys.filter { values[$0] == nil }
        append(interval, changes: values.map { ($0, $1) } + removed.map { ($0, nil) })
    }

    /// Adds an interval in which the other keys keep their values.
    mutating func append(_ interval: SampleInterval, changes proposed: [Change]) {
        // After the clock was set back, the times would not ascend.
        if steps.last.map({ $0.interval.time >= interval.time }) == true {
            (oldest, steps, bytes, droppedUpTo) = (latest, [], 0, .min)
        }
        var changes: [Change] = []
        for change in proposed where latest[change.key] != change.value {
            latest[change.key] = change.value
            changes.append(change)
        }
        changes = changes.map { $0 }  // Copies the array to drop its spare capacity.
        let size = changes.reduce(0) {
            $0 + MemoryLayout<Change>.stride + heapBytes($1.key, $1.value)
        }
        steps.append(Step(interval: interval, changes: changes, bytes: size))
        bytes += size
        while steps.count > 1 {
            let time = steps[0].interval.time
            if time > interval.time - SampleInterval.span {
                guard bytes > limit else { break }
                droppedUpTo = time
            }
            let step = steps.removeFirst()
            for (key, value) in step.changes { oldest[key] = value }
            bytes -= step.bytes
        }
        precondition(
            steps.count > 1 || bytes == size,
            "the only interval has \(size) bytes, not \(bytes)"
        )
    }

    /// The values of some keys in each interval, oldest first.
    func history(where isWanted: (Key) -> Bool) -> [(interval: SampleInterval, values: [Value])] {
        var values = oldest.filter { isWanted($0.key) }
        return steps.map { step in
            for (key, value) in step.changes where isWanted(key) { values[key] = value }
            return (step.interval, Array(values.values))
        }
    }
}
