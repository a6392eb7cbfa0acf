extension Sequence {
    /// The elements with equal keys together, in the order in which the keys first appear.
    package func grouped<Key: Hashable>(by key: (Element) -> Key) -> [[Element]] {
        var indices: [Key: Int] = [:]
        var groups: [[Element]] = []
        for element in self {
            if let index = indices[key(element)] {
                groups[index].append(element)
            } else {
                indices[key(element)] = groups.count
                groups.append([element])
            }
        }
        return groups
    }
}
