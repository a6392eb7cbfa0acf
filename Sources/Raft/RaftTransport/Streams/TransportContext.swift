import Platform
import Raft
import RaftRuntime

/// The state that all streams of a node share.
final class TransportContext: Sendable {
    let configuration: FramedTransportConfiguration
    let metrics: TransportMetrics
    let log: Logger
    let delegate: any RaftTransportDelegate
    /// Rate-limits the log lines that inbound connections cause, whether or not the caller is
    /// known.
    let connectionLogLimiter: LogLimiter
    let outages: PeerOutages

    init(
        _ configuration: FramedTransportConfiguration,
        metrics: TransportMetrics,
        log: Logger,
        delegate: any RaftTransportDelegate,
        clock: any Clock
    ) {
        self.configuration = configuration
        self.metrics = metrics
        self.log = log
        self.delegate = delegate
        outages = PeerOutages(log: log, clock: clock)
        connectionLogLimiter = LogLimiter(every: .seconds(1), clock: clock)
    }

    var identity: NodeIdentity { configuration.identity }

    /// Counts an error that ended a connection, and logs it at a limited rate.
    func badInput(_ error: any Error, from address: String, peer: ReplicaID?) {
        var cause = "of invalid input"
        switch error {
        case FrameError.oversized: metrics.oversizedReceived.increment()
        case FrameError.cutShort, GreetingError.ended, is NetworkError: return
        case GreetingError.notChronik: metrics.unknownProtocol.increment()
        case GreetingError.timedOut:
            metrics.timedOutHandshakes.increment()
            cause = "its handshake timed out; either side may be overloaded or paused"
        case is SecretError: metrics.secretFailures.increment()
        default: metrics.malformed.increment()
        }
        connectionLogLimiter.limited { suppressed in
            log.warning(
                "a connection on the Raft port is closed because \(cause)",
                [
                    "address": address, "peer": peer.map { "\($0)" } ?? "unknown",
                    "error": "\(error)", "suppressed": "\(suppressed)",
                ]
            )
        }
    }
}

extension PeerFrame.Stream {
    /// Whether frames of a kind belong on the stream.
    func carries(_ kind: FrameHeader.Kind) -> Bool {
        switch kind {
        case .messages: self == .messages
        case .heartbeat: self == .liveness
        case .snapshotChunk, .snapshotResponse: self == .snapshots
        case .call, .response: self == .calls
        case .keepAlive: true
        case .receipt: false
        }
    }
}
