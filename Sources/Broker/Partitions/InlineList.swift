/// A list that allocates nothing for its first element, as most requests name one partition.
struct InlineList<Element>: RandomAccessCollection, MutableCollection {
    private var head: Element?
    private var tail: [Element] = []

    init() {}

    init(_ elements: some Sequence<Element>) { for element in elements { append(element) } }

    var startIndex: Int { 0 }
    var endIndex: Int { head == nil ? 0 : 1 + tail.count }

    /// Inlined, because each call of an accessor that yields would allocate its frame.
    subscript(index: Int) -> Element {
        @inline(__always) _read {
            if index == 0 {
                precondition(head != nil, "the first element of an empty list")
                yield head.unsafelyUnwrapped
            } else {
                yield tail[index - 1]
            }
        }
        @inline(__always) _modify {
            if index == 0 {
                guard var first = head.take() else {
                    preconditionFailure("the first element of an empty list")
                }
                defer { head = first }
                yield &first
            } else {
                yield &tail[index - 1]
            }
        }
    }

    mutating func append(_ element: Element) {
        if head == nil { head = element } else { tail.append(element) }
    }
}

extension InlineList: Sendable where Element: Sendable {}
