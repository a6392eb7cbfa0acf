extension Array {
    /// `removeFirst(_:)` for a list that seldom has more than one element.
    ///
    /// The standard library removes any range in the same way, at three times the cost.
    @inlinable
    package mutating func removeOldest(_ count: Int) {
        if count == 1 && self.count == 1 {
            removeLast()
        } else if count > 0 {
            removeFirst(count)
        }
    }
}
