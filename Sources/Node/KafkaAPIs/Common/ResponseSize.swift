import RecordAPIs

/// A lower bound of the size of a response that is being built.
///
/// It stops a handler that gathers much data per requested entry before it holds more than could be
/// sent.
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
