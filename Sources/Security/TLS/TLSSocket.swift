import Bytes
import COpenSSL
import Platform

/// A socket that encrypts its bytes onto an underlying socket.
///
/// A connection uses this memory: one block of incoming ciphertext, which is small until a read
/// fills it; small blocks of outgoing ciphertext; a borrowed large block during a large read or
/// write; and OpenSSL's buffer for one record in each direction. Data is read and decrypted only
/// when the caller asks for it.
///
/// | call | suspends until |
/// |---|---|
/// | ``read(into:)``, ``peek()`` | a whole record has arrived |
/// | ``write(_:)`` | the underlying socket has accepted the last byte |
final class TLSSocket: Socket, @unchecked Sendable {
    // Unchecked: confined to the loop of the underlying socket.
    enum Side {
        /// The ends of a connection between two nodes.
        case client, server
        /// The server side of a connection from an untrusted client.
        case listener(EventLoop)
    }

    private static let smallBlockBytes = 4 << 10
    private static let arrivingBytes = 64 << 10
    /// The maximum plaintext that one system call sends.
    private static let leavingBytes = 128 << 10
    /// What a record adds to its content, and space for a key update or an alert before it.
    private static let recordOverhead = 128
    private static let maxRecordBytes = RecordGatherer.maxRecordBytes
    /// The number of full blocks after which a busy client yields to the others on its loop.
    private static let blocksPerTurn = 3
    /// The maximum bytes that are drained from a refused peer while it reads its alert.
    private static let refusedBytes = 64 << 10

    private static let largeBlocks = BlockPool(blockBytes: ciphertextBytes(of: leavingBytes))

    private static func ciphertextBytes(of count: Int) -> Int {
        count + (count / maxRecordBytes + 1) * recordOverhead
    }

    private struct Method: @unchecked Sendable {
        // Unchecked: OpenSSL only reads it once it is made.
        let pointer: OpaquePointer?
    }

    private static let method = Method(pointer: chronik_tls_bio_method())

    private let plain: Socket
    private let side: Side
    private let fileReader: Worker
    let ssl: OpaquePointer
    private let wire: UnsafeMutablePointer<chronik_tls_wire>
    private var arriving: ByteStorage
    /// The connection's own block, while `arriving` is a borrowed one.
    private var displaced: ByteStorage?
    /// How many reads in a row have filled `arriving`.
    private var fullReads = 0
    private var leaving = ByteStorage(capacity: TLSSocket.smallBlockBytes)
    /// A small block that is not in use.
    private var spare: ByteStorage?
    private var isFlushing = false
    /// The callers that wait for a flush in progress: a reader that must respond, or a writer.
    private var flushWaiters: [UnsafeContinuation<Void, Never>] = []
    /// 1 while the first byte of the next write is encrypted already; see ``writeNow(_:)``.
    private var encryptedAhead = 0
    private var hasSaidEnd = false
    private var isBroken = false
    private var isClosed = false

    /// `received` is what has been read from `plain` already; `fileReader` reads the file regions
    /// that are written.
    init(
        _ plain: Socket,
        _ side: Side,
        _ credentials: Credentials,
        fileReader: Worker,
        received: ByteSlice = ByteSlice()
    ) throws(TLSError) {
        self.plain = plain
        self.side = side
        self.fileReader = fileReader
        arriving = ByteStorage(capacity: max(Self.smallBlockBytes, received.count))
        wire = .allocate(capacity: 1)
        wire.initialize(to: chronik_tls_wire())
        ErrorQueue.clear()
        guard let method = Self.method.pointer,
            let ssl = chronik_tls_connection(credentials.context, method, wire)
        else {
            wire.deallocate()
            throw .handshake(reason: ErrorQueue.take().text)
        }
        self.ssl = ssl
        super.init()
        offer(leaving)
        received.withUnsafeBytes { freeSpace.copyMemory(from: $0) }
        arrived(received.count)
        switch side {
        case .client: SSL_set_connect_state(ssl)
        case .server, .listener: SSL_set_accept_state(ssl)
        }
    }

    deinit {
        SSL_free(ssl)
        wire.deallocate()
    }

    override var peer: String { plain.peer }

    /// The other side's certificate, which has been verified.
    var certificate: Certificate? { SSL_get1_peer_certificate(ssl).map(Certificate.init(owning:)) }

    // MARK: Handshake

    /// Performs the handshake; after an error, the caller must close the socket.
    func handshake() async throws(TLSError) {
        do {
            while true {
                ErrorQueue.clear()
                let code = SSL_do_handshake(ssl)
                let outcome = outcome(code)
                let failure = outcome == .failed ? handshakeFailure() : nil
                if let failure {
                    // Report the failure even if the peer has closed before the alert could be
                    // sent.
                    try? await flush()
                    throw failure
                }
                try await flush()
                switch outcome {
                case .done: return
                case .wantsInput: guard try await fill() else { throw TLSError.ended }
                case .wantsFreeSpace: continue
                case .ended, .failed: throw TLSError.ended
                }
            }
        } catch let error as TLSError {
            isBroken = true
            throw error
        } catch let error as NetworkError {
            isBroken = true
            throw .network(error)
        } catch {
            preconditionFailure("a handshake threw \(error)")
        }
    }

    private func handshakeFailure() -> TLSError {
        isBroken = true
        let verdict = SSL_get_verify_result(ssl)
        let (code, reason) = ErrorQueue.take()
        if verdict != Int(X509_V_OK) {
            return .untrusted(reason: String(cString: X509_verify_cert_error_string(verdict)))
        }
        let noCertificate = Int32(SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE)
        if ERR_GET_REASON(code) == noCertificate { return .noCertificate }
        return .handshake(reason: reason)
    }

    /// Reads until a refused peer closes.
    ///
    /// Closing with unread input would make the kernel discard the alert that explains the refusal.
    func drain() async {
        var rest = Self.refusedBytes
        while rest > 0, let count = try? await plain.read(into: freeSpace), count > 0 {
            rest -= count
        }
    }

    // MARK: Reading

    override func read(
        into buffer: UnsafeMutableRawBufferPointer
    ) async throws(NetworkError) -> Int {
        try await receive(into: buffer, SSL_read_ex)
    }

    override func peek() async throws(NetworkError) -> UInt8? {
        // Allocate on the heap, because stack memory need not survive the suspension.
        let byte = UnsafeMutableRawBufferPointer.allocate(byteCount: 1, alignment: 1)
        defer { byte.deallocate() }
        return try await receive(into: byte, SSL_peek_ex) == 0 ? nil : byte[0]
    }

    private typealias Take = (
        OpaquePointer?, UnsafeMutableRawPointer?, Int, UnsafeMutablePointer<Int>?
    ) -> Int32

    private func receive(
        into buffer: UnsafeMutableRawBufferPointer,
        _ take: Take
    ) async throws(NetworkError) -> Int {
        var filled = 0
        while !isClosed {
            guard !isBroken else { throw .closed }
            ErrorQueue.clear()
            chronik_tls_expect_more(
                ssl,
                wire.pointee.in_count > Self.ciphertextBytes(of: Self.maxRecordBytes) ? 1 : 0
            )
            var count = 0
            let code = take(
                ssl,
                buffer.baseAddress.map { $0 + filled },
                buffer.count - filled,
                &count
            )
            filled += count
            switch outcome(code) {
            case .done:
                let hasMore = wire.pointee.in_count > 0 || SSL_pending(ssl) > 0
                if filled == buffer.count || !hasMore { return filled }
            case .wantsInput:
                if filled > 0 { return filled }
                sendWhatIsLeft()
                guard try await fill() else { return try endWithoutAlert() }
            case .wantsFreeSpace:
                if filled > 0 { return filled }
                try await flush()
            case .ended:
                return filled
            case .failed:
                if filled > 0 {
                    // The next read reports the error.
                    return filled
                }
                throw readFailure()
            }
        }
        throw .closed
    }

    /// Handles a close without `close_notify`, which many Kafka clients omit.
    ///
    /// A truncated request is still detected by its length.
    private func endWithoutAlert() throws(NetworkError) -> Int {
        if case .listener = side { return 0 }
        isBroken = true
        throw .closed
    }

    private func readFailure() -> NetworkError {
        isBroken = true
        let reason = ErrorQueue.take().text
        sendWhatIsLeft()
        return .refused(address: peer, reason: "TLS: \(reason)")
    }

    private var freeSpace: UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: arriving.start, count: arriving.capacity)
    }

    /// Reads more ciphertext once the previous input is used up; returns false at the stream's end.
    private func fill() async throws(NetworkError) -> Bool {
        precondition(
            wire.pointee.in_count == 0,
            "\(wire.pointee.in_count) bytes of ciphertext written over"
        )
        if fullReads > 0, arriving.capacity < Self.arrivingBytes {
            arriving = ByteStorage(capacity: Self.arrivingBytes)
        } else if fullReads > 0, displaced == nil {
            displaced = exchange(&arriving, with: Self.largeBlocks.take())
        } else if fullReads == 0, let own = displaced.take() {
            // The socket is drained, and the next read may wait for long.
            Self.largeBlocks.giveBack(exchange(&arriving, with: own))
        }
        // Tiny records and key updates take longer to process than to send.
        if fullReads >= Self.blocksPerTurn, case .listener(let loop) = side {
            fullReads = 0
            await loop.sleep(nanoseconds: 0)
        }
        let count = try await plain.read(into: freeSpace)
        fullReads = count == arriving.capacity ? fullReads + 1 : 0
        arrived(count)
        return count > 0
    }

    private func arrived(_ count: Int) {
        wire.pointee.in = UnsafePointer(arriving.start.assumingMemoryBound(to: UInt8.self))
        wire.pointee.in_count = count
    }

    // MARK: Writing

    private var isWritable: Bool { !isClosed && !isBroken && !hasSaidEnd }

    override func write(_ rope: ByteRope) async throws(NetworkError) {
        var records = RecordGatherer(count: rope.count)
        for piece in rope.pieces {
            switch piece {
            case .bytes(let bytes): try await encrypt(bytes, &records)
            case .file(let region):
                for start in stride(from: 0, to: region.count, by: Self.leavingBytes) {
                    try await encrypt(try await read(region, from: start), &records)
                }
            }
        }
        try await flush()
    }

    private func encrypt(
        _ bytes: ByteSlice,
        _ records: inout RecordGatherer
    ) async throws(NetworkError) {
        var input = bytes
        while let next = records.next(from: &input) {
            var rest = next.dropFirst(encryptedAhead)
            encryptedAhead = 0
            while !rest.isEmpty {
                guard isWritable else { throw .closed }
                reserve(for: rest.count + records.remaining)
                rest = rest.dropFirst(try encryptWhatFits(rest))
                if !rest.isEmpty { try await flush() }
            }
        }
    }

    /// Encrypts records while `leaving` has space for them; returns the plaintext's length.
    private func encryptWhatFits(_ bytes: ByteSlice) throws(NetworkError) -> Int {
        var done = 0
        while done < bytes.count {
            let free = wire.pointee.out_capacity - wire.pointee.out_count
            let count = min(bytes.count - done, Self.maxRecordBytes)
            if free < count + Self.recordOverhead && wire.pointee.out_count > 0 { break }
            ErrorQueue.clear()
            chronik_tls_expect_more(ssl, done + count < bytes.count ? 1 : 0)
            var written = 0
            let code = SSL_write_ex(ssl, bytes.start.map { $0 + done }, count, &written)
            done += written
            switch outcome(code) {
            case .done: continue
            case .wantsFreeSpace: return done
            // After the handshake, a write never needs input.
            case .wantsInput, .ended, .failed: throw readFailure()
            }
        }
        return done
    }

    /// The next block of a region, read off the loop: its pages may have left the page cache.
    private func read(
        _ region: ByteRope.FileRegion,
        from start: Int
    ) async throws(NetworkError) -> ByteSlice {
        guard let file = region.file as? File else {
            preconditionFailure("a file piece that is not a File")
        }
        guard isWritable else { throw .closed }
        let block = ByteStorage(capacity: min(region.count - start, Self.leavingBytes))
        let failure = await fileReader.run { () -> String? in
            let space = UnsafeMutableRawBufferPointer(start: block.start, count: block.capacity)
            do {
                let count = try file.read(into: space, at: region.offset + start)
                return count == block.capacity ? nil : "the file is shorter than expected"
            } catch {
                return "\(error)"
            }
        }
        guard let failure else { return block.slice(0..<block.capacity) }
        isBroken = true
        CredentialStore.log.error(
            "closing a connection: a file cannot be read for it",
            ["peer": peer, "file": file.path, "error": failure]
        )
        throw .refused(address: peer, reason: "\(file.path): \(failure)")
    }

    /// Encrypts and writes as many bytes as possible without waiting.
    ///
    /// Encryption cannot be undone. So if the underlying socket does not accept all ciphertext,
    /// this reports one byte less than it encrypted. The caller must then ``write(_:)`` that byte,
    /// which is skipped, and so waits until the ciphertext is sent.
    override func writeNow(_ bytes: ByteSlice) -> Int {
        guard isWritable, !isFlushing, wire.pointee.out_count == 0, encryptedAhead == 0,
            bytes.count > 1
        else { return 0 }
        reserve(for: bytes.count)
        guard let count = try? encryptWhatFits(bytes), count > 0 else { return 0 }
        sendWhatIsLeft()
        if wire.pointee.out_count > 0 {
            encryptedAhead = 1
        } else if leaving.capacity > Self.smallBlockBytes {
            Self.largeBlocks.giveBack(leaving)
            offerSmallBlock()
        }
        return count - encryptedAhead
    }

    /// Picks an output block that sends `count` bytes in as few system calls as ``leavingBytes``
    /// allows.
    private func reserve(for count: Int) {
        let wanted = Self.ciphertextBytes(of: min(count, Self.leavingBytes))
        guard wanted > leaving.capacity, wire.pointee.out_count == 0 else { return }
        if leaving.capacity == Self.smallBlockBytes { spare = leaving }
        offer(count > Self.maxRecordBytes ? Self.largeBlocks.take() : ByteStorage(capacity: wanted))
    }

    private func offerSmallBlock() {
        offer(spare ?? ByteStorage(capacity: Self.smallBlockBytes))
        spare = nil
    }

    private func offer(_ block: ByteStorage) {
        leaving = block
        wire.pointee.out = block.start.assumingMemoryBound(to: UInt8.self)
        wire.pointee.out_count = 0
        wire.pointee.out_capacity = block.capacity
    }

    /// Writes all pending ciphertext.
    ///
    /// A reader also flushes if its input requires a response. If both flush, the second waits for
    /// the first, and then finds free space.
    private func flush() async throws(NetworkError) {
        while isFlushing {
            await suspend(unless: !isFlushing) { flushWaiters.append($0) }
        }
        guard !isClosed else { throw .closed }
        isFlushing = true
        defer {
            isFlushing = false
            let waiters = flushWaiters
            flushWaiters = []
            for waiter in waiters { waiter.resume() }
        }
        while wire.pointee.out_count > 0 {
            let full = leaving
            let count = wire.pointee.out_count
            offerSmallBlock()
            try await plain.write(ByteRope(full.slice(0..<count)))
            if full.capacity == Self.smallBlockBytes { spare = full }
            Self.largeBlocks.giveBack(full)
        }
    }

    /// Sends an alert or response that reading has produced, unless a writer will send it.
    private func sendWhatIsLeft() {
        guard !isFlushing, wire.pointee.out_count > 0 else { return }
        let count = wire.pointee.out_count
        let sent = plain.writeNow(leaving.slice(0..<count))
        let rest = count - sent
        if rest > 0 && sent > 0 {
            leaving.start.copyMemory(from: leaving.start + sent, byteCount: rest)
        }
        wire.pointee.out_count = rest
    }

    override var hasEnded: Bool { plain.hasEnded }

    override func limitUnsentBytes(to count: Int) { plain.limitUnsentBytes(to: count) }

    // MARK: Closing

    /// Sends `close_notify`; the peer's data can still be read.
    func sendCloseNotify() {
        guard !isBroken, !hasSaidEnd, !isFlushing else { return }
        hasSaidEnd = true
        ErrorQueue.clear()
        SSL_shutdown(ssl)
        sendWhatIsLeft()
    }

    override func close() {
        guard !isClosed else { return }
        if SSL_is_init_finished(ssl) == 1 { sendCloseNotify() }
        isClosed = true
        plain.close()
    }

    override func abort() {
        isClosed = true
        plain.abort()
    }

    // MARK: OpenSSL's results

    private enum Outcome { case done, wantsInput, wantsFreeSpace, ended, failed }

    private func outcome(_ code: Int32) -> Outcome {
        if code == 1 { return .done }
        return switch SSL_get_error(ssl, code) {
        case SSL_ERROR_WANT_READ: .wantsInput
        case SSL_ERROR_WANT_WRITE: .wantsFreeSpace
        case SSL_ERROR_ZERO_RETURN: .ended
        default: .failed
        }
    }
}
