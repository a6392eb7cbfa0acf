import Bytes
import CCodecs

/// A codec and its level, numbered as in Kafka's `compression.<codec>.level`.
package struct Compressor: Sendable, Equatable {
    package let codec: Codec
    /// `nil` for the codec's default; snappy has no levels.
    package let level: Int32?

    package init(_ codec: Codec, level: Int32? = nil) {
        self.codec = codec
        self.level = level
    }

    /// Compresses `input`; the result may be part of a much larger block, so copy it to keep it.
    package func compress(_ input: UnsafeRawBufferPointer) -> ByteSlice {
        switch codec {
        case .none: ByteSlice(copying: input)
        case .gzip: gzip(input)
        case .snappy: Snappy.compress(input)
        case .lz4: lz4(input)
        case .zstd: zstd(input)
        }
    }

    private func gzip(_ input: UnsafeRawBufferPointer) -> ByteSlice {
        var storage = z_stream()
        return withUnsafeMutablePointer(to: &storage) { stream in
            let level = min(max(level ?? Z_DEFAULT_COMPRESSION, -1), Z_BEST_COMPRESSION)
            let status = ccodecs_gzip_deflate_init(stream, level)
            precondition(status == Z_OK, "zlib cannot be initialized: error \(status)")
            defer { deflateEnd(stream) }
            let output = ByteStorage(capacity: Int(deflateBound(stream, uLong(input.count))))
            stream.pointee.next_in = input.baseAddress?.assumingMemoryBound(to: Bytef.self)
            stream.pointee.avail_in = uInt(input.count)
            stream.pointee.next_out = output.start.assumingMemoryBound(to: Bytef.self)
            stream.pointee.avail_out = uInt(output.capacity)
            let result = deflate(stream, Z_FINISH)
            precondition(result == Z_STREAM_END, "zlib failed to compress: error \(result)")
            return output.slice(0..<Int(stream.pointee.total_out))
        }
    }

    private func lz4(_ input: UnsafeRawBufferPointer) -> ByteSlice {
        var preferences = LZ4F_preferences_t()
        preferences.frameInfo.blockSizeID = LZ4F_max64KB
        preferences.frameInfo.blockMode = LZ4F_blockIndependent
        // Kafka's default level, 9, selects the fast compressor, which is liblz4's level 0.
        preferences.compressionLevel = level == 9 ? 0 : level ?? 0
        let output = ByteStorage(capacity: LZ4F_compressFrameBound(input.count, &preferences))
        let count = LZ4F_compressFrame(
            output.start,
            output.capacity,
            input.baseAddress,
            input.count,
            &preferences
        )
        precondition(LZ4F_isError(count) == 0, "LZ4 failed to compress: error \(count)")
        return output.slice(0..<count)
    }

    private func zstd(_ input: UnsafeRawBufferPointer) -> ByteSlice {
        let output = ByteStorage(capacity: ZSTD_compressBound(input.count))
        // The tables of high levels grow with the input, to hundreds of mebibytes.
        let highest: Int32 = input.count > Self.highLevelBytes ? 9 : 22
        let count = ZSTD_compress(
            output.start,
            output.capacity,
            input.baseAddress,
            input.count,
            min(level ?? 3, highest)
        )
        precondition(ZSTD_isError(count) == 0, "zstd failed to compress: error \(count)")
        return output.slice(0..<count)
    }

    /// The largest input that zstd compresses at a level above 9.
    private static let highLevelBytes = 2 << 20
}
