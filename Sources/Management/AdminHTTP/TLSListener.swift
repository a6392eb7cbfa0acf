import Glibc
import Platform
import Security

/// Whether the clients of a port must use its TLS.
package enum TLSUse: Sendable {
    case required
    /// The port serves plain HTTP, and TLS to a client that begins with it to present a certificate.
    case optional

    /// Marks the refusals of plain requests on such a port.
    static let optionalHeader = "X-Chronik-TLS"
}

/// Accepts the admin port's connections under TLS, and gives each a ``TLSRelay``.
struct TLSListener: Sendable {
    private static let log = Logger("tls")

    let listener: Listener
    let tls: any TLSAcceptor
    let use: TLSUse
    let loop: EventLoop
    let writeTimeout: Nanoseconds

    /// Serves until ``close()``.
    func start(for server: AdminServer) {
        let limiter = LogLimiter(every: .seconds(10), clock: loop.clock)
        Task(executorPreference: loop) {
            await listener.acceptAll(on: loop, log: Self.log, limiter) { accepted in
                serve(accepted, server, limiter)
            }
        }
    }

    func close() { loop.execute { listener.close() } }

    private func serve(_ accepted: AcceptedConnection, _ server: AdminServer, _ limiter: LogLimiter)
    {
        guard let client = try? loop.adopt(accepted) else { return }
        var pair: [Int32] = [-1, -1]
        let type = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, type, 0, &pair) == 0 else { return client.close() }
        let relayed = RelayedConnection()
        server.add(pair[0], peerOf: accepted.descriptor, relayed)
        guard let inner = try? loop.adopt(AcceptedConnection(descriptor: pair[1])) else {
            return client.close()
        }
        let address = client.peer
        let relay = TLSRelay(
            client: client,
            server: inner,
            relayed,
            on: loop,
            writeTimeout: writeTimeout
        )
        Task.immediate(executorPreference: loop) {
            do throws(TLSRefusal) {
                try await relay.run(tls, use)
            } catch {
                Self.report(error, from: address, limiter)
            }
        }
    }

    private static func report(_ refusal: TLSRefusal, from address: String, _ limiter: LogLimiter) {
        switch refusal {
        case .closed: return
        case .certificate(let reason), .handshake(let reason):
            limiter.limited { suppressed in
                log.warning(
                    "a TLS handshake on the admin port failed",
                    ["address": address, "reason": reason, "suppressed": "\(suppressed)"]
                )
            }
        }
    }
}
