/// The first few of a list, with commas between them.
func abridged(_ items: [some CustomStringConvertible]) -> String {
    let shown = items.prefix(5).map(\.description).joined(separator: ", ")
    return items.count > 5 ? "\(shown) and \(items.count - 5) more" : shown
}

extension Cell {
    static func nodes(_ ids: [Int32]) -> Cell { .list(ids.map { .integer($0) }) }
}
