extension Array {
    /// `removeFirst(_:)` for a list that seldom loses more than one element at a time.
    ///
    /// The standard library removes any range in the same way, at four times the cost of one element.
    @inlinable
    package mutating func removeOldest(_ count: Int) {
        if count == 1 {
            remove(at: 0)
        } else if count > 1 {
            removeFirst(count)
        }
    }
}
