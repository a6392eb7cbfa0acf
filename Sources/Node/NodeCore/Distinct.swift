extension Sequence {
    /// The first element of each kind, so that an item that is requested many times gets one
    /// result.
    package func distinct<Kind: Hashable>(by kind: (Element) -> Kind) -> [Element] {
        var seen: Set<Kind> = []
        return filter { seen.insert(kind($0)).inserted }
    }
}

extension Sequence where Element: Hashable {
    /// The elements that occur more than once.
    package var repeated: Set<Element> {
        var seen: Set<Element> = []
        return Set(filter { !seen.insert($0).inserted })
    }
}
