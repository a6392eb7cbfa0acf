import Bytes
import KafkaServer
import Platform

/// The errors that a node's clients got in one interval of its ``NodeActivity``, without routine ones.
struct ErrorSample: Sendable, Equatable {
    struct Count: Sendable, Equatable {
        let kind: RequestErrors.Kind
        let errors: Int64
    }

    static let maxKinds = 16

    var time: WallTime = 0
    var refused: Int64 = 0
    var failed: Int64 = 0
    /// The most frequent kinds.
    var kinds: [Count] = []

    /// A node's samples, oldest first.
    static let list: Layout<[ErrorSample]> = .repeated(layout, limit: NodeActivity.maxSamples)

    private static let layout = Layout.constant(Self())
        .then(\.time)
        .then(\.refused)
        .then(\.failed)
        .then(\.kinds, as: .list(count))

    private static let count = Layout(Count.init, \.kind, \.errors)

    /// The growth of the counters; the sums are averages if it took several intervals.
    static func growth(
        from before: [RequestErrors.Kind: Int64],
        to now: [RequestErrors.Kind: Int64],
        at time: WallTime,
        intervals: Int64
    ) -> Self {
        let counts = ranked(now.merging(before, uniquingKeysWith: -))
            .filter { $0.errors > 0 && $0.kind.errorClass != .routine }
        func average(_ errorClass: ErrorClass) -> Int64 {
            let sum: Int64 = counts.filter { $0.kind.errorClass == errorClass }.map(\.errors)
                .reduce(0, +)
            return (sum + intervals - 1) / intervals
        }
        return Self(
            time: time,
            refused: average(.refused),
            failed: average(.failed),
            kinds: Array(counts.prefix(maxKinds))
        )
    }

    fileprivate static func ranked(_ counts: [RequestErrors.Kind: Int64]) -> [Count] {
        counts.map(Count.init).sorted { ($1.errors, $0.kind) < ($0.errors, $1.kind) }
    }
}

/// The recent errors of all nodes, for the console's overview.
struct ErrorHistory: Sendable {
    private let byTime: [WallTime: [ErrorSample]]
    private let nodeCount: Int
    /// Whether every node has responded.
    let isComplete: Bool

    init(of nodes: [[ErrorSample]], among nodeCount: Int) {
        byTime = Dictionary(grouping: nodes.joined(), by: \.time)
        self.nodeCount = nodeCount
        isComplete = nodes.count >= nodeCount
    }

    /// Errors per second; null if none is known while a node's sample is missing.
    func rate(at time: WallTime, _ part: (ErrorSample) -> Int64) -> JSONValue {
        let samples = byTime[time] ?? []
        let sum = samples.reduce(0.0) { $0 + Double(part($1)) }
        guard sum > 0 || samples.count >= nodeCount else { return .null }
        return .rounded(sum * 1_000 / Double(NodeActivity.intervalMilliseconds.rawValue))
    }

    var mostFrequent: [JSONValue] {
        var counts: [RequestErrors.Kind: Int64] = [:]
        var last: [RequestErrors.Kind: WallTime] = [:]
        for sample in byTime.values.joined() {
            for count in sample.kinds {
                counts[count.kind, default: 0] &+= count.errors
                last[count.kind] = max(last[count.kind] ?? .min, sample.time)
            }
        }
        return ErrorSample.ranked(counts).prefix(ErrorSample.maxKinds).map { count in
            .object([
                "api": .string(count.kind.apiName), "error": .string(count.kind.errorName),
                "class": .string(count.kind.errorClass.rawValue), "count": .integer(count.errors),
                "last_time_ms": .optional(last[count.kind]?.rawValue),
            ])
        }
    }
}
