/// How large a request and its response may be, in every API; past a limit the connection is closed.
package struct MessageLimits: Sendable {
    /// The assumed memory of a list element while its request is in progress: the decoded value,
    /// the handler's state for it, and its part of the response.
    package static let bytesPerElement = 512
    /// Fewer list elements than this are not worth counting as memory.
    package static let leastCountedElements = 64

    /// The limit on a request other than Produce, whose strings are copied when it is decoded.
    package let maxRequestBytes: Int
    /// The limit on all lists of a request together; always enough to name every partition of a
    /// cluster.
    package let maxElements: Int
    /// The limit on a response, not counting the records of a fetch.
    package let maxResponseBytes: Int

    init(memoryBytes: Int) {
        let share = memoryBytes / 8
        maxRequestBytes = max(16 << 20, share)
        maxElements = min(max(1 << 17, memoryBytes / 4 / Self.bytesPerElement), 1 << 19)
        // A frame's length is an Int32.
        maxResponseBytes = min(max(16 << 20, share), 1 << 30)
    }
}
