import Platform

/// One connection of an outgoing stream, from its handshake until it closes.
///
/// The receiver periodically sends a receipt with the number of bytes that have arrived. A sender
/// that has bytes in flight and sees no progress closes the connection, because the kernel alone
/// would keep it for a quarter of an hour.
final class Link {
    let socket: Socket
    let reader: FrameReader
    private(set) var isOver = false
    /// The bytes passed to the socket, whether or not it has accepted them yet.
    private var sent: UInt64 = 0
    private var receipted: UInt64 = 0
    /// The last time that nothing was in flight, or that a receipt showed progress.
    private var movedAt: Int64
    private var sentAtLastLook: UInt64 = 0

    init(_ socket: Socket, _ reader: FrameReader, now: Int64) {
        self.socket = socket
        self.reader = reader
        movedAt = now
    }

    func willSend(_ count: Int, now: Int64) {
        if sent == receipted { movedAt = now }
        sent += UInt64(count)
    }

    /// Records a receipt; returns false if it exceeds the bytes sent or is below an earlier one.
    func receive(receipt: UInt64, now: Int64) -> Bool {
        guard receipt >= receipted && receipt <= sent else { return false }
        if receipt > receipted { movedAt = now }
        receipted = receipt
        return true
    }

    func isStalled(now: Int64, after limit: Int64) -> Bool {
        sent > receipted && now - movedAt >= limit
    }

    /// Returns whether nothing was sent since the last check.
    func looksIdle() -> Bool {
        defer { sentAtLastLook = sent }
        return sent == sentAtLastLook
    }

    func end() {
        guard !isOver else { return }
        isOver = true
        socket.close()
    }
}

/// A connection attempt that is abandoned when its timeout expires.
final class DialAttempt {
    private var outcome: Result<Socket, NetworkError>?
    private var waiter: UnsafeContinuation<Void, Never>?

    /// Sets the outcome, and returns false if it was already set.
    func settle(_ result: Result<Socket, NetworkError>) -> Bool {
        guard outcome == nil else { return false }
        outcome = result
        waiter?.resume()
        waiter = nil
        return true
    }

    var value: Result<Socket, NetworkError> {
        get async {
            while true {
                if let outcome { return outcome }
                await suspend(unless: outcome != nil) { waiter = $0 }
            }
        }
    }
}
