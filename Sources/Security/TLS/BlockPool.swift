import Bytes
import Synchronization

/// Large blocks for ciphertext, which a connection borrows for one or two system calls.
///
/// The most recently returned block is lent first, because it is still in the processor's cache.
final class BlockPool: Sendable {
    private static let keptBlocks = 32

    let blockBytes: Int
    private let free = Mutex<[ByteStorage]>([])

    init(blockBytes: Int) { self.blockBytes = blockBytes }

    func take() -> ByteStorage {
        free.withLock { $0.popLast() } ?? ByteStorage(capacity: blockBytes)
    }

    /// Nobody may use the block's bytes afterwards; a block of another size is ignored.
    func giveBack(_ block: ByteStorage) {
        guard block.capacity == blockBytes else { return }
        free.withLock { if $0.count < Self.keptBlocks { $0.append(block) } }
    }
}
