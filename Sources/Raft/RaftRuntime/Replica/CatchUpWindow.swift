import Platform

/// The limit on catch-up bytes in flight to one node.
///
/// It adapts to the latency of acknowledgements, so that the bottleneck, link or disk, stays busy
/// with only a short queue. The messages of all other groups wait in that queue.
struct CatchUpWindow {
    private static let queueDelay = Int64.milliseconds(50)
    /// Caps the base latency, since senders on one link mistake each other's queues for distance.
    private static let maxBaseLatency = Int64.milliseconds(400)
    private static let minBytes = 16 << 10
    private static let maxBytes = 64 << 20

    /// Small at first, or the base latency would include the time that a large frame takes.
    private(set) var bytes = minBytes
    /// The latency without a queue.
    private var baseLatency = maxBaseLatency

    /// Records an acknowledgement of `count` bytes, which were sent as the last of `inFlight`.
    mutating func acknowledged(_ count: Int, of inFlight: Int, after latency: Int64) {
        // The smallest window causes no queue, so high latency then means that the path is slower.
        let isUnqueued = bytes == Self.minBytes && inFlight < Self.minBytes + count
        baseLatency = min(latency, isUnqueued ? Self.maxBaseLatency : baseLatency)
        let allowed = baseLatency + max(Self.queueDelay, baseLatency / 2)
        let fitting = Int(Int64(inFlight) * allowed / max(1, latency))
        let next = latency > allowed ? min(bytes, fitting) : max(bytes, min(bytes + count, fitting))
        bytes = min(max(next, Self.minBytes), Self.maxBytes)
    }
}
