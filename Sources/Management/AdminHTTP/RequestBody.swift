import Admin

/// The body of a request, as it arrives.
struct RequestBody {
    /// Why the body is discarded: the daemon cannot respond before its end.
    enum Refusal {
        case tooLong, noMemory
    }

    private(set) var bytes: [UInt8] = []
    private(set) var refusal: Refusal?
    let limit: Int
    /// `nil` for a chunked body.
    private let length: Int?
    private let lease: PortMemory.Lease?
    private var capacity = 0
    /// Includes the bytes that were discarded.
    private var count = 0
    private var permit: UploadDrain.Permit?

    init(length: Int?, limit: Int, lease: PortMemory.Lease?) {
        (self.length, self.limit, self.lease) = (length, limit, lease)
        if lease?.grow(by: 0) == false { refusal = .noMemory }
    }

    var isBelowAnnouncedLength: Bool { count < length ?? 0 }

    /// False once the connection is to be closed.
    ///
    /// A chunked body states no length, so what exceeds the limit is discarded, within the limits of
    /// `drain`.
    mutating func append(_ piece: UnsafeRawBufferPointer, drain: UploadDrain) -> Bool {
        count += piece.count
        guard count <= limit else {
            if refusal != .tooLong { permit = drain.admit() }
            discard(because: .tooLong)
            return permit?.hasExpired == false && count <= UploadDrain.maxBytes
        }
        if refusal == nil, count > capacity { grow() }
        if refusal == nil { bytes.append(contentsOf: piece) }
        return true
    }

    /// Takes at most twice what has arrived, so that announcing a length holds no memory.
    private mutating func grow() {
        let wanted = max(count, min(2 * capacity, length ?? limit))
        guard lease?.grow(by: wanted - capacity) != false else {
            return discard(because: .noMemory)
        }
        bytes.reserveCapacity(wanted)
        capacity = wanted
    }

    private mutating func discard(because reason: Refusal) {
        lease?.shrink(by: capacity)
        (bytes, capacity, refusal) = ([], 0, reason)
    }

    /// Gives up the bytes, since the exchange remains while its response is sent.
    mutating func take() -> [UInt8] {
        defer { bytes = [] }
        return bytes
    }
}
