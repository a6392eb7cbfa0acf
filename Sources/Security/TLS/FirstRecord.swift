import Bytes
import Platform
import Security

/// Reads a client's first TLS record without OpenSSL.
///
/// So a connection that is idle, slow or of another protocol uses no more memory than that record.
enum FirstRecord {
    /// OpenSSL allocates the length that a hello claims.
    static let maxHelloBytes = 16 << 10
    private static let recordHeaderBytes = 5
    /// The size of the record header plus the header of the handshake message in it.
    private static let headerBytes = 9

    static func read(from socket: Socket) async throws(TLSRefusal) -> ByteSlice {
        let header = ByteStorage(capacity: headerBytes)
        var count = try await read(into: header, at: 0, from: socket)
        try checkProtocol(header.slice(0..<count).loadBigEndian(at: 0))
        while count < headerBytes { count += try await read(into: header, at: count, from: socket) }
        let recordBytes = Int(header.slice(0..<count).loadBigEndian(at: 3) as UInt16)
        let helloBytes = Int(header.slice(0..<count).loadBigEndian(at: 5) as UInt32) & 0xff_ffff
        guard
            (headerBytes - recordHeaderBytes...RecordGatherer.maxRecordBytes).contains(recordBytes)
        else { throw .handshake("a TLS record of \(recordBytes) bytes cannot begin a handshake") }
        guard helloBytes <= maxHelloBytes else {
            throw .handshake("a TLS hello of \(helloBytes) bytes; the limit is \(maxHelloBytes)")
        }
        let record = ByteStorage(capacity: recordHeaderBytes + recordBytes)
        record.start.copyMemory(from: header.start, byteCount: count)
        while count < record.capacity {
            count += try await read(into: record, at: count, from: socket)
        }
        return record.slice(0..<count)
    }

    private static func checkProtocol(_ firstByte: UInt8) throws(TLSRefusal) {
        switch firstByte {
        // The record type "handshake".
        case 0x16: return
        // The high byte of a length of at most 112 MiB.
        case 0...6:
            throw .handshake(
                "a plaintext Kafka request reached a TLS port; connect with security.protocol=SSL "
                    + "or SASL_SSL, as the listener has it"
            )
        case UInt8(ascii: "A")...UInt8(ascii: "Z"):
            throw .handshake("an HTTP request, or other plain text, reached a TLS port")
        default: throw .handshake("the client speaks neither TLS 1.2 nor TLS 1.3")
        }
    }

    private static func read(
        into block: ByteStorage,
        at offset: Int,
        from socket: Socket
    ) async throws(TLSRefusal) -> Int {
        defer { withExtendedLifetime(block) {} }
        let space = UnsafeMutableRawBufferPointer(
            start: block.start + offset,
            count: block.capacity - offset
        )
        guard let count = try? await socket.read(into: space), count > 0 else { throw .closed }
        return count
    }
}
