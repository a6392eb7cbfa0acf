import LogStorage

/// Finds the objects to repack: those with bytes that no partition references any more.
///
/// An object must be as old as the oldest kept recovery point. That skips the many objects that
/// become wholly unreferenced soon after their upload, and repacks any byte at most once while a
/// point is kept.
struct SparseObjects {
    /// The limit per recovery point; with more candidates, each round begins at another index.
    static let maxPerRound = 64

    private let sizes: [ObjectName: Int]
    private var liveBytes: [ObjectName: Int] = [:]
    private var old: Set<ObjectName> = []

    init(listed sizes: [ObjectName: Int]) { self.sizes = sizes }

    /// Adds the objects that a part of the newest point names.
    mutating func addNewest(_ named: [ObjectName: Int]) {
        for (name, bytes) in named where sizes[name] != nil {
            liveBytes[name, default: 0] += bytes
        }
    }

    /// Adds the objects that a part of the oldest kept point names.
    mutating func addOldest(_ named: [ObjectName: Int]) {
        old.formUnion(named.keys.lazy.filter { [sizes] in sizes[$0] != nil })
    }

    /// The objects to repack; `round` rotates the choice, so that those that cannot be repacked do
    /// not block the others.
    func chosen(in round: UInt64) -> [ObjectName] {
        let all = old.filter { liveBytes[$0] ?? .max < sizes[$0] ?? 0 }.sorted()
        guard all.count > Self.maxPerRound else { return all }
        let first = Int(round % UInt64(all.count)) * Self.maxPerRound
        return (first..<first + Self.maxPerRound).map { all[$0 % all.count] }
    }
}
