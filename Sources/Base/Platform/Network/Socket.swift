public import Bytes
import Glibc

/// A connected stream, confined to the loop that created it.
///
/// It allows one reader and one writer at a time. Both return without suspending if the kernel can
/// provide or accept the bytes at once.
open class Socket: @unchecked Sendable {
    // Unchecked: confined to its loop, which implementations check.
    public init() {}

    /// The peer's address, for log lines.
    open var peer: String { preconditionFailure("a socket without an implementation") }

    /// Reads at least one byte and returns the count, or 0 if the peer has closed its side.
    open func read(into buffer: UnsafeMutableRawBufferPointer) async throws(NetworkError) -> Int {
        preconditionFailure("a socket without an implementation")
    }

    /// Whether either side has closed the connection, found without reading; false by default.
    open var hasEnded: Bool { false }

    /// Returns the next byte without consuming it, or `nil` if the peer has closed its side.
    open func peek() async throws(NetworkError) -> UInt8? {
        preconditionFailure("a socket without an implementation")
    }

    /// Writes the whole rope: memory pieces with gathering writes, and file pieces with `sendfile`.
    open func write(_ rope: ByteRope) async throws(NetworkError) {
        preconditionFailure("a socket without an implementation")
    }

    /// Detaches the open connection, with its unread bytes, so that another loop can adopt it.
    ///
    /// No read or write may be in progress. Afterwards this socket behaves as if it were closed.
    open func detach() -> AcceptedConnection {
        preconditionFailure("a socket without an implementation")
    }

    /// Writes as many bytes as possible without waiting, and returns their number.
    ///
    /// It returns 0 by default, and also if the connection has ended, which ``write(_:)`` then
    /// reports. Do not call it while a writer is suspended.
    open func writeNow(_ bytes: ByteSlice) -> Int { 0 }

    /// Writes as much of a rope as possible without waiting, up to its first file piece.
    ///
    /// By default, a rope of several pieces is left to ``write(_:)``.
    open func writeNow(_ rope: ByteRope) -> Int { rope.contiguous.map { writeNow($0) } ?? 0 }

    /// Ends both directions; a suspended reader or writer gets ``NetworkError/closed``.
    open func close() { preconditionFailure("a socket without an implementation") }

    /// Like ``close()``, but discards the bytes that the kernel has not sent, and frees their
    /// memory.
    open func abort() { close() }

    /// Makes writes wait while the kernel holds about `count` unsent bytes.
    ///
    /// Bytes that are sent and not yet acknowledged do not count. Does nothing by default.
    open func limitUnsentBytes(to count: Int) {}
}

/// A connection no loop owns yet.
public final class AcceptedConnection: @unchecked Sendable {
    // Unchecked: handed over once, from the listener to the loop that adopts it.
    public let endpoint: AnyObject?
    public let descriptor: Int32

    public init(descriptor: Int32, endpoint: AnyObject? = nil) {
        self.descriptor = descriptor
        self.endpoint = endpoint
    }
}

/// Accepts connections, confined to the loop it was made on.
open class Listener: @unchecked Sendable {
    // Unchecked: confined to its loop.
    public init() {}

    /// The listening address, with the port that the system chose if 0 was requested.
    open var address: SocketAddress { preconditionFailure("a listener without an implementation") }

    /// Starts accepting connections, which are refused until then.
    ///
    /// - Throws: ``NetworkError/cannotListen(address:reason:)``, also if another process has
    ///   started
    ///   listening on the address since it was bound.
    open func listen() throws(NetworkError) {
        preconditionFailure("a listener without an implementation")
    }

    /// The next connection; suspends until there is one.
    open func accept() async throws(NetworkError) -> AcceptedConnection {
        preconditionFailure("a listener without an implementation")
    }

    open func close() { preconditionFailure("a listener without an implementation") }
}

/// A host (name or address) and a port.
public struct SocketAddress: Hashable, Sendable, CustomStringConvertible {
    public var host: String
    public var port: UInt16

    public init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }

    /// Reads `host:port`, `[v6]:port` or `:port` (all interfaces).
    public init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":"),
            let port = UInt16(text[text.index(after: colon)...])
        else { return nil }
        var host = text[..<colon]
        if host.first == "[" && host.last == "]" {
            host = host.dropFirst().dropLast()
        } else if host.contains(":") {
            return nil
        }
        self.init(host: host.isEmpty ? "0.0.0.0" : String(host), port: port)
    }

    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// The reason why a network operation failed.
public enum NetworkError: Error, Equatable, CustomStringConvertible {
    /// The peer or this side closed the connection.
    case closed
    case refused(address: String, reason: String)
    case cannotListen(address: String, reason: String)
    /// Process or system limit on open descriptors reached.
    case tooManyDescriptors
    case other(errno: Int32)

    public var description: String {
        switch self {
        case .closed: "the connection is closed"
        case .refused(let address, let reason): "no connection to \(address): \(reason)"
        case .cannotListen(let address, let reason): "cannot listen on \(address): \(reason)"
        case .tooManyDescriptors: "too many files and connections are open"
        case .other(let errno): String(cString: strerror(errno))
        }
    }

    /// The system's errors that callers act on.
    package enum Cause { case connectionRefused, addressInUse }

    /// `nil` for any other cause, such as a timeout or a missing route.
    ///
    /// The cases are public, and cannot get another payload, so the cause is recovered here from
    /// the text that `strerror` gave. The simulator writes that text in lower case.
    package var cause: Cause? {
        func says(_ reason: String, _ code: Int32) -> Bool {
            reason.lowercased() == String(cString: strerror(code)).lowercased()
        }
        return switch self {
        case .refused(_, let reason) where says(reason, ECONNREFUSED): .connectionRefused
        case .cannotListen(_, let reason) where says(reason, EADDRINUSE): .addressInUse
        default: nil
        }
    }
}
