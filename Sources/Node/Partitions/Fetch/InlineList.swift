/// A list that allocates nothing for its first element, as most requests name one partition.
///
/// Internal: another module would not specialize it, and would allocate at each access.
struct InlineList<Element>: RandomAccessCollection, MutableCollection {
    private var head: Element?
    private var tail: [Element] = []

    init() {}

    init(_ elements: some Sequence<Element>) { for element in elements { append(element) } }

    var startIndex: Int { 0 }
    var endIndex: Int { head == nil ? 0 : 1 + tail.count }

    /// Copies the element, because an accessor that yields in two places is not inlined and
    /// allocates its frame.
    subscript(index: Int) -> Element {
        @inline(__always) get {
            guard index == 0 else { return tail[index - 1] }
            guard let head else { preconditionFailure("the first element of an empty list") }
            return head
        }
        @inline(__always) set {
            guard index == 0 else { return tail[index - 1] = newValue }
            precondition(head != nil, "the first element of an empty list")
            head = newValue
        }
    }

    mutating func append(_ element: Element) {
        if head == nil { head = element } else { tail.append(element) }
    }
}

extension InlineList: Sendable where Element: Sendable {}
