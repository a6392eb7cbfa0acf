/// First in, first out, in a ring that doubles when it is full.
@usableFromInline
package struct Queue<Element> {
    // Without the type's attribute, other modules would not specialize the inlinable members.
    /// The slots of the ring, whose count is 0 or a power of two.
    @usableFromInline var slots: [Element?] = []
    @usableFromInline var head = 0
    @usableFromInline var used = 0

    @inlinable package init() {}

    @inlinable package var count: Int { used }

    @inlinable package var isEmpty: Bool { used == 0 }

    @inlinable package var first: Element? { isEmpty ? nil : slots[head] }

    @inlinable package mutating func append(_ element: consuming Element) {
        if used == slots.count { resize(to: max(1, 2 * used)) }
        slots[(head + used) & (slots.count - 1)] = element
        used += 1
    }

    /// Takes the first, if there is one.
    @inlinable @discardableResult package mutating func popFirst() -> Element? {
        guard !isEmpty else { return nil }
        // Shrink, to free the memory that a burst used.
        if slots.count > 256, used <= slots.count / 4 { resize(to: slots.count / 2) }
        let slot = head
        head = (head + 1) & (slots.count - 1)
        used -= 1
        return slots[slot].take()
    }

    @inlinable mutating func resize(to capacity: Int) {
        var resized = [Element?](repeating: nil, count: capacity)
        for slot in 0..<used { resized[slot] = slots[(head + slot) & (slots.count - 1)] }
        (slots, head) = (resized, 0)
    }
}
