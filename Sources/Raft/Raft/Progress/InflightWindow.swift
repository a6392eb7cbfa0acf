/// A ring buffer of the unacknowledged appends to one follower, oldest first.
///
/// It limits both their number and their bytes. The bytes may exceed the limit by one message, so
/// that a message larger than the limit is still sent.
struct InflightWindow {
    private struct Sent {
        var last: LogIndex
        var bytes: Int
    }

    var maxMessages: Int
    private let maxBytes: Int
    private var ring: [Sent] = []
    private var head = 0
    private(set) var count = 0
    private(set) var bytes = 0

    init(maxMessages: Int, maxBytes: Int) {
        self.maxMessages = maxMessages
        self.maxBytes = maxBytes
    }

    var isFull: Bool { count >= maxMessages || bytes >= maxBytes }

    mutating func add(_ last: LogIndex, bytes: Int) {
        precondition(!isFull, "\(count) messages of \(self.bytes) bytes in flight already")
        if count == ring.count { grow() }
        ring[(head + count) % ring.count] = Sent(last: last, bytes: bytes)
        count += 1
        self.bytes += bytes
    }

    /// Frees the appends that the follower has acknowledged through `index`.
    mutating func free(through index: LogIndex) {
        while count > 0, ring[head].last <= index {
            bytes -= ring[head].bytes
            head = (head + 1) % ring.count
            count -= 1
        }
    }

    mutating func removeAll() {
        head = 0
        count = 0
        bytes = 0
    }

    private mutating func grow() {
        var larger: [Sent] = []
        let capacity = min(max(ring.count * 2, 4), maxMessages)
        larger.reserveCapacity(capacity)
        for slot in 0..<count { larger.append(ring[(head + slot) % ring.count]) }
        while larger.count < capacity { larger.append(Sent(last: .zero, bytes: 0)) }
        ring = larger
        head = 0
    }
}
