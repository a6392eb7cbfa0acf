import KafkaMessages
import KafkaProtocol
import Platform

/// Why a request has no usable response.
///
/// Its texts may hold what a broker sent, unescaped.
package enum ClientError: Error, Equatable, CustomStringConvertible {
    /// The protocol that a port speaks instead of Kafka's.
    package enum ForeignProtocol: String, Sendable {
        case tls = "TLS"
        case http = "HTTP"
    }

    case unreachable(SocketAddress, reason: String)
    /// The connection ended; the broker may have carried out the request, if there was one.
    case disconnected(SocketAddress, request: APIKey?)
    case timedOut(SocketAddress, request: APIKey?)
    case wrongProtocol(SocketAddress, ForeignProtocol)
    case tls(SocketAddress, reason: String)
    case authentication(SocketAddress, reason: String)
    /// A ``ConnectionCheck`` has found a broker of another cluster; the text is for a reader.
    case otherCluster(String)
    /// The broker lacks an API or a version, or the request cannot be encoded for it.
    case unsupported(String)
    /// The broker returned an error code for the operation that the text names.
    case errorCode(Int16, String, message: String? = nil)
    case malformedResponse(String)

    package static func refused(_ code: ErrorCode, _ operation: String) -> ClientError {
        .errorCode(code.rawValue, operation)
    }

    /// Throws unless `code` is 0.
    package static func check(
        _ code: Int16,
        _ operation: @autoclosure () -> String,
        message: String? = nil
    ) throws(ClientError) {
        if code != 0 { throw .errorCode(code, operation(), message: message) }
    }

    /// Kafka's name of an error code, also of one that is newer than this program.
    package static func name(of code: Int16) -> String {
        ErrorCode(rawValue: code)?.name ?? "ERROR_\(code)"
    }

    /// The broker's error code, if it sent one that is known.
    package var code: ErrorCode? {
        if case .errorCode(let code, _, _) = self { ErrorCode(rawValue: code) } else { nil }
    }

    package var isNetworkFailure: Bool {
        switch self {
        case .unreachable, .disconnected, .timedOut: true
        default: false
        }
    }

    /// Whether Kafka lists the error as retriable, which includes a topic that may just have been
    /// created.
    ///
    /// A broker that has left the metadata counts too, because its partitions get other leaders.
    package var isRetriable: Bool {
        isNetworkFailure || code?.isRetriable == true || code == .brokerNotAvailable
    }

    package var description: String {
        switch self {
        case .unreachable(let address, let reason): "cannot connect to \(address): \(reason)"
        case .disconnected(let address, let request):
            "\(address) closed the connection" + Self.phrase(" without responding to", request)
        case .timedOut(let address, let request):
            "\(address) did not respond" + Self.phrase(" to", request) + " in time"
        case .wrongProtocol(let address, let other):
            "\(address) speaks \(other.rawValue), not plain Kafka"
        case .tls(let address, let reason): "no TLS connection to \(address): \(reason)"
        case .authentication(let address, let reason): "cannot log in at \(address): \(reason)"
        case .otherCluster(let text), .unsupported(let text): text
        case .errorCode(let code, let operation, let message):
            "\(operation): \(Self.name(of: code))"
                + (message.flatMap { $0.isEmpty ? nil : " (\($0))" } ?? "")
        case .malformedResponse(let text): "the broker's response is malformed: \(text)"
        }
    }

    private static func phrase(_ words: String, _ request: APIKey?) -> String {
        guard let name = request.map({ "\($0)" }) else { return "" }
        return "\(words) \(name.prefix(1).uppercased())\(name.dropFirst())"
    }
}

extension ErrorCode {
    /// Whether the error ends by itself once an election, a load or a move is over.
    ///
    /// Narrower than `isRetriable`: a misspelt topic is reported at once.
    package var isTransient: Bool {
        switch self {
        case .leaderNotAvailable, .notLeaderOrFollower, .replicaNotAvailable, .networkException,
            .coordinatorLoadInProgress, .coordinatorNotAvailable, .notCoordinator, .notController,
            .concurrentTransactions, .kafkaStorageError, .fencedLeaderEpoch, .unknownLeaderEpoch,
            .offsetNotAvailable, .unstableOffsetCommit, .throttlingQuotaExceeded:
            true
        default: false
        }
    }
}

/// The time for which something that keeps failing is tried again.
package struct RetryWindow: Sendable {
    /// The pause between two attempts.
    package static let backoff = Nanoseconds.milliseconds(50)

    private var firstFailure: MonotonicTime?

    package init() {}

    /// Notes a failure; true if there is time for another attempt.
    package mutating func allowsRetry(at now: MonotonicTime, timeout: Nanoseconds) -> Bool {
        let first = firstFailure ?? now
        firstFailure = first
        return now - first < timeout
    }
}
