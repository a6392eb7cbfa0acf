import Bytes
import Glibc
import Platform

/// Reads standard input on a thread of its own.
struct StandardInput {
    private static let chunkBytes = 1 << 20

    private let worker: Worker

    init(_ context: CommandContext) { worker = context.platform.makeWorker(name: "input") }

    /// Reads the next chunk, which is empty at the end of the input.
    func chunk() async throws(CommandError) -> ByteSlice {
        try await worker.run(Self.readChunk).get()
    }

    func all(limit: Int) async throws(CommandError) -> ByteSlice {
        var bytes: [UInt8] = []
        while case let chunk = try await chunk(), !chunk.isEmpty {
            guard bytes.count + chunk.count <= limit else {
                throw CommandError("the input is longer than \(ByteSize.text(limit))")
            }
            chunk.withUnsafeBytes { bytes += $0 }
        }
        return ByteSlice(bytes)
    }

    /// Waits for input and takes all that is there, so that a pipe's small reads fill a batch.
    @Sendable private static func readChunk() -> Result<ByteSlice, CommandError> {
        let block = ByteStorage(capacity: chunkBytes)
        var filled = 0
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        while filled < chunkBytes, poll(&input, 1, filled == 0 ? -1 : 0) != 0 {
            let count = read(STDIN_FILENO, block.start + filled, chunkBytes - filled)
            if count == 0 { break }
            if count > 0 {
                filled += count
            } else if errno != EINTR && errno != EAGAIN {
                let reason = String(cString: strerror(errno))
                return .failure(CommandError("cannot read standard input: \(reason)"))
            }
        }
        return .success(block.slice(0..<filled))
    }
}
