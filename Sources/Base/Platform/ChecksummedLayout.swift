package import Bytes

extension Layout {
    /// The value, then the CRC-32C u32 of its bytes, which end the input.
    package var checksummed: Layout {
        Layout(minimumSize: minimumSize + 4) { value, writer in
            let body = encode(value)
            writer.write(body)
            writer.write(body.withUnsafeBytes { CRC32C.checksum($0) })
        } read: { (reader) throws(MalformedBytes) in
            let count = reader.remaining
            guard count > 4 else { throw .truncated(needed: 5, available: count) }
            let body = try reader.readSlice(count - 4)
            guard try reader.readUInt32() == body.withUnsafeBytes({ CRC32C.checksum($0) }) else {
                throw .invalidLength(Int64(count))
            }
            return try decode(body)
        }
    }
}
