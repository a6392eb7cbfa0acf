import KafkaProtocol

/// The first few of a list.
func abridged(_ items: [some CustomStringConvertible], separator: String = ", ") -> String {
    let shown = items.prefix(5).map(\.description).joined(separator: separator)
    return items.count > 5 ? "\(shown) and \(items.count - 5) more" : shown
}

extension Cell {
    static func nodes(_ ids: [Int32]) -> Cell { .list(ids.map { .integer($0) }) }
    static func nodes(_ ids: [NodeID]) -> Cell { nodes(ids.map(\.rawValue)) }
}
