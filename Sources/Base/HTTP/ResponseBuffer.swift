import Bytes
import Platform

/// Gathers a response from its header lines and pieces of its body, within limits.
struct ResponseBuffer {
    static let maxHeaderBytes = 64 << 10

    private let successLimit: Int
    private var head: HTTPResponse?
    private var headerBytes = 0
    private var storage: ByteStorage?
    private var count = 0
    private(set) var isTooLarge = false

    init(limit: Int) { successLimit = max(limit, HTTPRequest.smallResponseBytes) }

    /// The response received so far; `nil` before the status line.
    var response: HTTPResponse? {
        var response = head
        response?.body = isTooLarge ? nil : storage?.slice(0..<count) ?? ByteSlice()
        return response
    }

    /// Returns false if the transfer must end.
    mutating func addHeader(_ bytes: UnsafeRawBufferPointer) -> Bool {
        headerBytes += bytes.count
        guard headerBytes <= Self.maxHeaderBytes else { return false }
        let line = String(decoding: bytes, as: UTF8.self).trimmed
        if line.hasPrefix("HTTP/") {
            // The final response may follow an interim one, but no status follows a body.
            let status = line.split(separator: " ").dropFirst().first.flatMap { Int($0) }
            guard let status, storage == nil else { return false }
            head = HTTPResponse(status: status)
        } else if let colon = line.firstIndex(of: ":") {
            let (name, value) = (line[..<colon].lowercased(), line[colon...].dropFirst().trimmed)
            // A server sends one such header per authentication scheme that it accepts.
            let earlier = name == "www-authenticate" ? head?.headers[name] : nil
            head?.headers[name] = earlier.map { "\($0), \(value)" } ?? value
        }
        return true
    }

    /// Returns false if the transfer must end.
    mutating func addBody(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard let source = bytes.baseAddress, !bytes.isEmpty else { return true }
        let needed = count + bytes.count
        if needed > storage?.capacity ?? 0 { grow(toHold: needed) }
        guard let storage, !isTooLarge else { return false }
        (storage.start + count).copyMemory(from: source, byteCount: bytes.count)
        count = needed
        return true
    }

    /// Grows the buffer, which happens only once if the response has a Content-Length.
    private mutating func grow(toHold needed: Int) {
        let limit = head?.isSuccess == true ? successLimit : HTTPRequest.smallResponseBytes
        let announced = head?.headers["content-length"].flatMap { Int($0) } ?? 0
        guard max(needed, announced) <= limit else {
            isTooLarge = true
            return
        }
        let larger = ByteStorage(capacity: announced >= needed ? announced : min(limit, 2 * needed))
        if let storage { larger.start.copyMemory(from: storage.start, byteCount: count) }
        storage = larger
    }
}
