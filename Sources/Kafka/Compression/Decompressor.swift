import CCodecs

/// Why a payload was not decompressed.
package enum DecompressionError: Error, Equatable {
    /// The payload is not one complete stream of its codec.
    case corrupt(String)
    case outputTooSmall
}

/// Decompresses whole payloads into a caller's buffer, and keeps the libraries' state between calls.
///
/// It accepts only what every Kafka client can read back, which is less than the libraries accept.
/// Not safe for concurrent use.
package final class Decompressor {
    private typealias Input = UnsafeRawBufferPointer
    private typealias Output = UnsafeMutableRawBufferPointer

    /// Allocated, because zlib's state points back at its stream.
    private var gzipStream: UnsafeMutablePointer<z_stream>?
    private var lz4Context: OpaquePointer?
    private var zstdContext: OpaquePointer?

    package init() {}

    deinit {
        if let gzipStream {
            inflateEnd(gzipStream)
            gzipStream.deallocate()
        }
        if let lz4Context { LZ4F_freeDecompressionContext(lz4Context) }
        if let zstdContext { ZSTD_freeDCtx(zstdContext) }
    }

    /// Returns the number of bytes written; both buffers must be below 4 GiB.
    package func decompress(
        _ input: UnsafeRawBufferPointer,
        as codec: Codec,
        into output: UnsafeMutableRawBufferPointer
    ) throws(DecompressionError) -> Int {
        guard !input.isEmpty else { throw .corrupt("the payload is empty") }
        switch codec {
        case .none:
            guard input.count <= output.count else { throw .outputTooSmall }
            output.copyMemory(from: input)
            return input.count
        case .gzip: return try gzip(input, output)
        case .snappy: return try Snappy.decompress(input, into: output)
        case .lz4: return try lz4(input, output)
        case .zstd: return try zstd(input, output)
        }
    }

    /// Accepts only one gzip member, because librdkafka ignores any after the first.
    private func gzip(_ input: Input, _ output: Output) throws(DecompressionError) -> Int {
        let stream = gzipStream ?? Self.makeGzipStream()
        gzipStream = stream
        inflateReset(stream)
        stream.pointee.next_in = input.baseAddress?.assumingMemoryBound(to: Bytef.self)
        stream.pointee.avail_in = uInt(input.count)
        stream.pointee.next_out = output.baseAddress?.assumingMemoryBound(to: Bytef.self)
        stream.pointee.avail_out = uInt(output.count)
        switch inflate(stream, Z_FINISH) {
        case Z_STREAM_END:
            guard stream.pointee.avail_in == 0 else { throw Self.trailingBytes }
            return output.count - Int(stream.pointee.avail_out)
        case Z_BUF_ERROR: throw stream.pointee.avail_out == 0 ? .outputTooSmall : Self.truncated
        default: throw .corrupt(stream.pointee.msg.map { String(cString: $0) } ?? "invalid data")
        }
    }

    private static func makeGzipStream() -> UnsafeMutablePointer<z_stream> {
        let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
        stream.initialize(to: z_stream())
        let status = ccodecs_gzip_inflate_init(stream)
        precondition(status == Z_OK, "zlib cannot be initialized: error \(status)")
        return stream
    }

    /// Accepts only one frame of independent blocks, because the Java client reads nothing else.
    private func lz4(_ input: Input, _ output: Output) throws(DecompressionError) -> Int {
        guard input.count > 4, input.starts(with: [0x04, 0x22, 0x4d, 0x18]) else {
            throw .corrupt("it is not an LZ4 frame")
        }
        guard input[4] & 0x20 != 0 else { throw .corrupt("its blocks must be independent") }
        guard input[4] & 0x01 == 0 else { throw .corrupt("it must not use a dictionary") }
        if lz4Context == nil { LZ4F_createDecompressionContext(&lz4Context, UInt32(LZ4F_VERSION)) }
        guard let context = lz4Context else { preconditionFailure("no memory for an LZ4 context") }
        var (read, written) = (input.count, output.count)
        let missing = LZ4F_decompress(
            context,
            output.baseAddress,
            &written,
            input.baseAddress,
            &read,
            nil
        )
        guard missing == 0 else {
            // Nothing of an unfinished frame may carry over into the next.
            LZ4F_freeDecompressionContext(context)
            lz4Context = nil
            if LZ4F_isError(missing) != 0 {
                throw .corrupt(String(cString: LZ4F_getErrorName(missing)))
            }
            throw written == output.count ? .outputTooSmall : Self.truncated
        }
        guard read == input.count else { throw Self.trailingBytes }
        return written
    }

    /// Decompresses in one call, so that the output is the window and a frame cannot demand memory.
    private func zstd(_ input: Input, _ output: Output) throws(DecompressionError) -> Int {
        try Self.checkZstdFrames(input)
        if zstdContext == nil { zstdContext = ZSTD_createDCtx() }
        guard let zstdContext else { preconditionFailure("no memory for a zstd context") }
        let result = ZSTD_decompressDCtx(
            zstdContext,
            output.baseAddress,
            output.count,
            input.baseAddress,
            input.count
        )
        guard ZSTD_isError(result) != 0 else { return result }
        if ZSTD_getErrorCode(result) == ZSTD_error_dstSize_tooSmall { throw .outputTooSmall }
        throw .corrupt(String(cString: ZSTD_getErrorName(result)))
    }

    /// Rejects the formats from before zstd 0.8, which the library reads but clients do not.
    private static func checkZstdFrames(_ input: Input) throws(DecompressionError) {
        var rest = input
        while !rest.isEmpty {
            guard rest.starts(with: [0x28, 0xb5, 0x2f, 0xfd]) else {
                throw .corrupt("it is not a sequence of zstd frames")
            }
            let count = ZSTD_findFrameCompressedSize(rest.baseAddress, rest.count)
            guard ZSTD_isError(count) == 0 else {
                throw .corrupt(String(cString: ZSTD_getErrorName(count)))
            }
            rest = Input(rebasing: rest[count...])
        }
    }

    private static let truncated = DecompressionError.corrupt("the stream is truncated")
    private static let trailingBytes = DecompressionError.corrupt("bytes follow its end")
}
