import Compression

/// The body of a request, as it arrives.
struct RequestBody {
    struct Refusal: Error {
        let status: Int
        let message: String

        static func tooLarge(_ limit: Int) -> Refusal {
            Refusal(status: 413, message: "a body may have at most \(limit) bytes")
        }
    }

    private var bytes: [UInt8] = []
    /// With the bytes that were discarded.
    private var count = 0

    /// False once the connection is to be closed.
    ///
    /// A chunked body states no length, and the daemon cannot respond before its end. So what exceeds
    /// `limit` is discarded.
    mutating func append(_ piece: UnsafeRawBufferPointer, limit: Int) -> Bool {
        count += piece.count
        if count <= limit { bytes += piece } else { bytes = [] }
        return count <= UploadDrain.maxBytes
    }

    /// Without its `Content-Encoding`; `limit` applies before and after.
    func decoded(from encoding: String?, limit: Int) throws(Refusal) -> [UInt8] {
        guard count <= limit else { throw .tooLarge(limit) }
        guard !bytes.isEmpty, let encoding = encoding?.lowercased(),
            // Some clients give the character set here.
            !["", "identity", "utf-8"].contains(encoding)
        else { return bytes }
        guard ["gzip", "x-gzip"].contains(encoding) else {
            throw Refusal(status: 415, message: "the Content-Encoding must be gzip, or none")
        }
        do {
            return try [UInt8](unsafeUninitializedCapacity: limit) { output, written in
                let room = UnsafeMutableRawBufferPointer(start: output.baseAddress, count: limit)
                written = try bytes.withUnsafeBytes {
                    try Decompressor().decompress($0, as: .gzip, into: room)
                }
            }
        } catch DecompressionError.outputTooSmall {
            throw .tooLarge(limit)
        } catch {
            throw Refusal(
                status: 400,
                message: "the body is not gzip, as its Content-Encoding says"
            )
        }
    }
}
