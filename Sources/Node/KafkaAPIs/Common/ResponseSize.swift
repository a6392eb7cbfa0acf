import RecordAPIs

/// A lower bound of the size of a response that is being built.
///
/// Stops a handler that gathers much per requested entry before it holds what could not be sent.
struct ResponseSize {
    private let limit: Int
    private var bytes = 0

    init(limit: Int) { self.limit = limit }

    mutating func add(_ count: Int) throws(ConnectionEnd) {
        bytes += count
        guard bytes <= limit else {
            throw ConnectionEnd(
                reason: "a response of more than \(limit) bytes; ask for less at a time, or raise"
                    + " memory.bytes"
            )
        }
    }
}
