/// First in, first out, in a ring that doubles when it is full.
@usableFromInline
package struct Queue<Element> {
    // Without the type's attribute, other modules would not specialize the inlinable members.
    /// The slots of the ring, whose count is 0 or a power of two.
    @usableFromInline var places: [Element?] = []
    @usableFromInline var head = 0
    @usableFromInline var used = 0

    @inlinable package init() {}

    @inlinable package var count: Int { used }

    @inlinable package var isEmpty: Bool { used == 0 }

    @inlinable package var first: Element? { isEmpty ? nil : places[head] }

    @inlinable package mutating func append(_ element: consuming Element) {
        if used == places.count { resize(to: max(1, 2 * used)) }
        places[(head + used) & (places.count - 1)] = element
        used += 1
    }

    /// Takes the first, if there is one.
    @inlinable @discardableResult package mutating func popFirst() -> Element? {
        guard !isEmpty else { return nil }
        // Shrink, to free the memory that a burst used.
        if places.count > 256, used <= places.count / 4 { resize(to: places.count / 2) }
        let place = head
        head = (head + 1) & (places.count - 1)
        used -= 1
        return places[place].take()
    }

    @inlinable mutating func resize(to capacity: Int) {
        var resized = [Element?](repeating: nil, count: capacity)
        for place in 0..<used { resized[place] = places[(head + place) & (places.count - 1)] }
        (places, head) = (resized, 0)
    }
}
