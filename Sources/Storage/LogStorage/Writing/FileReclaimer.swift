import Platform
import Synchronization

/// Frees the blocks of removed files on its own thread, in steps.
///
/// A file system frees them when the last descriptor is closed. That can take a second per GiB,
/// which no flush may wait for, and one large discard delays the disk's other requests.
final class FileReclaimer: Sendable {
    /// With more pending files than this, the caller frees its file itself, which slows the writers
    /// down.
    private static let mostFiles = 32

    private let worker: Worker
    private let stepBytes: Int
    private let pending = Mutex(0)

    init(worker: Worker, stepBytes: Int) {
        self.worker = worker
        self.stepBytes = stepBytes
    }

    /// Takes over the descriptor of an unlinked file.
    ///
    /// A file that `wasSent` is only closed, because sockets may still refer to its cached pages.
    func free(_ file: File, wasSent: Bool = false) {
        guard let size = try? file.size(), size >= stepBytes else { return }
        let isTaken = pending.withLock { count in
            guard count < Self.mostFiles else { return false }
            count += 1
            return true
        }
        guard isTaken else { return }
        // Delayed, so that the caller's reference is gone and the descriptor is closed here.
        worker.execute(after: .milliseconds(10)) { [self] in
            defer { pending.withLock { $0 -= 1 } }
            guard !wasSent, file.linkCount() == 0, file.isOnlyHandle() else { return }
            CoverageMark.segmentFreedInSteps.hit()
            for step in (0...(size - 1) / stepBytes).reversed() {
                // After a failure, closing the file frees the rest at once.
                guard (try? file.truncate(to: step * stepBytes)) != nil else { return }
            }
        }
    }
}
