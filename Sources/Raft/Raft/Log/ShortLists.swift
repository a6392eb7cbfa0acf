extension Array {
    /// A faster `removeFirst(_:)` for a list that seldom has more than one element.
    ///
    /// The standard library uses its general range removal, which costs three times as much.
    @inlinable
    package mutating func removeOldest(_ count: Int) {
        if count == 1 && self.count == 1 {
            removeLast()
        } else if count > 0 {
            removeFirst(count)
        }
    }
}
