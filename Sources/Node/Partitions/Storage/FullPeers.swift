import Bytes
import KafkaProtocol
import NodeCore
import Platform
import RaftRuntime

/// The other nodes that cannot write either, as far as a full node has asked; confined to a loop.
///
/// A leadership that moves among full nodes helps no producer, and each election uses up some of
/// their reserves.
final class FullPeers: @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private static let interval = Nanoseconds.seconds(1)

    /// `nil` until the peers have been asked since this node became full.
    private(set) var nodes: Set<NodeID>?
    private var isAsking = false
    private var nextAsking = MonotonicTime.min

    func forget() { (nodes, nextAsking) = (nil, .min) }

    /// Asks them again if that is due; a node that does not respond counts as not full.
    func refresh(by calls: (any NodeCalls)?, on loop: EventLoop) {
        loop.preconditionInEventLoop()
        guard !isAsking, loop.clock.monotonic >= nextAsking, let calls else { return }
        isAsking = true
        Task(executorPreference: loop) { [self] in
            var full: Set<NodeID> = []
            for node in calls.livePeers.keys.sorted() {
                let status = try? await calls.send(
                    NodeStatus.call,
                    ByteSlice(),
                    to: node,
                    within: Self.interval
                )
                if status?.isFull == true { full.insert(node) }
            }
            (nodes, isAsking) = (full, false)
            nextAsking = loop.clock.monotonic + Self.interval
        }
    }
}
