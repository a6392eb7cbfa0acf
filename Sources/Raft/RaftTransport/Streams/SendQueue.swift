import Bytes
import Synchronization

/// The frames queued for one stream, which are added on any loop and taken on the writer's.
///
/// The queue is bounded by bytes and frames, including those being written. An empty queue accepts
/// any frame.
final class SendQueue: Sendable {
    struct Given: Equatable {
        /// The frame was dropped because the queue is full.
        var isDropped = false
        /// The writer is waiting and must be woken.
        var wakes = false
        /// This is the first dropped frame since the last report.
        var reports = false
    }

    struct Batch {
        let rope: ByteRope
        let frames: Int
    }

    private struct State: ~Copyable {
        var writer = ByteWriter(capacity: 1024)
        /// The number of frames in `writer`.
        var queuedFrames = 0
        /// The number of frames in `writer` or being written.
        var frames = 0
        var bytes = 0
        var isWriterWaiting = false
        var isReportDue = false
        var isClosed = false
    }

    private let maxBytes: Int
    private let maxFrames: Int
    private let state = Mutex(State())

    init(maxBytes: Int, maxFrames: Int) {
        self.maxBytes = maxBytes
        self.maxFrames = maxFrames
    }

    func give(_ kind: FrameHeader.Kind, _ body: ByteRope) -> Given {
        let header = FrameHeader(kind: kind, body: body)
        let length = FrameHeader.byteCount + body.count
        return state.withLock { state in
            guard !state.isClosed else { return Given(isDropped: true) }
            let fits =
                state.frames < maxFrames && (state.bytes == 0 || state.bytes + length <= maxBytes)
            guard fits else { return Self.drop(&state) }
            header.write(to: &state.writer)
            state.writer.write(body)
            state.queuedFrames += 1
            state.frames += 1
            state.bytes += length
            let wakes = state.isWriterWaiting
            state.isWriterWaiting = false
            return Given(wakes: wakes)
        }
    }

    /// Records a frame that was dropped without being queued.
    func drop() -> Given { state.withLock { Self.drop(&$0) } }

    private static func drop(_ state: inout State) -> Given {
        let reports = !state.isReportDue && !state.isClosed
        state.isReportDue = true
        return Given(isDropped: true, reports: reports)
    }

    /// Makes the next dropped frame cause a report again.
    func willReport() { state.withLock { $0.isReportDue = false } }

    /// Takes all queued frames; if there are none, returns `nil`, and the next frame wakes the
    /// writer.
    func take() -> Batch? {
        state.withLock { state in
            guard state.queuedFrames > 0 else {
                state.isWriterWaiting = true
                return nil
            }
            var full = ByteWriter(capacity: 1024)
            swap(&full, &state.writer)
            let frames = state.queuedFrames
            state.queuedFrames = 0
            return Batch(rope: full.finish(), frames: frames)
        }
    }

    /// Frees the capacity of a batch that was sent or lost.
    func finished(_ batch: Batch) {
        state.withLock { state in
            state.frames -= batch.frames
            state.bytes -= batch.rope.count
        }
    }

    /// Discards the queued frames and returns their number.
    func clear() -> Int {
        guard let batch = take() else { return 0 }
        finished(batch)
        return batch.frames
    }

    func close() { state.withLock { $0.isClosed = true } }

    var isEmpty: Bool { state.withLock { $0.frames == 0 } }
}
