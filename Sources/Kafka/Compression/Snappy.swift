import Bytes
import CCodecs

/// Snappy in its two Kafka forms: one raw block, as librdkafka writes it, or the Java client's framing.
///
/// The framing, integers most significant byte first:
///
///     0x82 "SNAPPY" 0x00 | version i32 | oldest compatible version i32 | (length i32, raw block)...
enum Snappy {
    private static let magic: [UInt8] = [0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0]
    private static let headerBytes = 16
    private static let blockBytes = 32 << 10

    static func decompress(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(DecompressionError) -> Int {
        guard input.count >= headerBytes, input.starts(with: magic) else {
            return try decompress(block: input, into: output)
        }
        var (read, written) = (headerBytes, 0)
        while read < input.count {
            guard input.count - read >= 4 else { throw .corrupt("a block length is truncated") }
            let length = Int(input.loadUnaligned(fromByteOffset: read, as: UInt32.self).bigEndian)
            read += 4
            guard length <= input.count - read else { throw .corrupt("a block is truncated") }
            written += try decompress(
                block: UnsafeRawBufferPointer(rebasing: input[read..<read + length]),
                into: UnsafeMutableRawBufferPointer(rebasing: output[written...])
            )
            read += length
        }
        return written
    }

    private static func decompress(
        block: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(DecompressionError) -> Int {
        let source = block.baseAddress?.assumingMemoryBound(to: CChar.self)
        var count = 0
        guard snappy_uncompressed_length(source, block.count, &count) == SNAPPY_OK,
            // The densest element takes 3 bytes for 64.
            count / 22 <= block.count
        else { throw .corrupt("a block states an invalid length") }
        guard count <= output.count else { throw .outputTooSmall }
        let target = output.baseAddress?.assumingMemoryBound(to: CChar.self)
        guard snappy_uncompress(source, block.count, target, &count) == SNAPPY_OK else {
            throw .corrupt("a block is invalid")
        }
        return count
    }

    /// Compresses in the framed form, which every client reads.
    static func compress(_ input: UnsafeRawBufferPointer) -> ByteSlice {
        var writer = ByteWriter(capacity: input.count / 2 + 64)
        for byte in magic { writer.write(byte) }
        writer.write(Int32(1))
        writer.write(Int32(1))
        let scratch = ByteStorage(capacity: snappy_max_compressed_length(blockBytes))
        for start in stride(from: 0, to: input.count, by: blockBytes) {
            var count = scratch.capacity
            let status = snappy_compress(
                input.baseAddress?.advanced(by: start).assumingMemoryBound(to: CChar.self),
                min(blockBytes, input.count - start),
                scratch.start.assumingMemoryBound(to: CChar.self),
                &count
            )
            precondition(status == SNAPPY_OK, "snappy failed to compress: \(status)")
            writer.write(Int32(count))
            scratch.slice(0..<count).withUnsafeBytes { writer.write(contentsOf: $0) }
        }
        return writer.finishContiguous()
    }
}
