/// The body of a request, as it arrives.
struct RequestBody {
    /// `nil` once it has exceeded its limit.
    private(set) var bytes: [UInt8]? = []
    /// Includes the bytes that were discarded.
    private var count = 0
    private var permit: UploadDrain.Permit?

    /// False once the connection is to be closed.
    ///
    /// A chunked body states no length, and the daemon cannot respond before its end. So what exceeds
    /// `limit` is discarded, within the limits of `drain`.
    mutating func append(_ piece: UnsafeRawBufferPointer, limit: Int, drain: UploadDrain) -> Bool {
        count += piece.count
        if count <= limit {
            bytes?.append(contentsOf: piece)
            return true
        }
        if bytes.take() != nil { permit = drain.admit() }
        return permit?.hasExpired == false && count <= UploadDrain.maxBytes
    }

    var isText: Bool { bytes.map { String(validating: $0, as: UTF8.self) != nil } ?? false }
}
