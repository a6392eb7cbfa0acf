/// Values for the most recently updated producers, in bounded memory.
struct RecentProducers<Value: Sendable>: Sendable {
    /// At least this many producers are kept, and at most twice as many.
    static var limit: Int { 768 }

    private var newer: [Int64: Value] = [:]
    private var older: [Int64: Value] = [:]

    var isEmpty: Bool { newer.isEmpty && older.isEmpty }

    subscript(id: Int64) -> Value? {
        get { newer[id] ?? older[id] }
        set {
            older[id] = nil
            newer[id] = newValue
            if newer.count >= Self.limit { (older, newer) = (newer, [:]) }
        }
    }
}
