import KafkaProtocol

/// Why a run could not be made.
enum BenchError: Error, CustomStringConvertible {
    case usage(String)
    case network(String)
    /// The broker lacks something that the run needs.
    case broker(String)
    /// The broker returned an error code, for the operation that the text names.
    case errorCode(Int16, String)
    case protocolViolation(String)
    case file(String)
    /// Raft groups did not do what they must.
    case raft(String)

    var description: String {
        switch self {
        case .usage(let text), .network(let text), .broker(let text), .file(let text),
            .raft(let text):
            text
        case .errorCode(let code, let what): "\(what): \(BrokerConnection.errorName(code))"
        case .protocolViolation(let text): "the broker's answer makes no sense: \(text)"
        }
    }

    static func refused(_ code: ErrorCode, _ what: String) -> BenchError {
        .errorCode(code.rawValue, what)
    }

    func has(_ code: ErrorCode) -> Bool {
        if case .errorCode(code.rawValue, _) = self { true } else { false }
    }

    var isRetriable: Bool {
        switch self {
        case .network: true
        case .errorCode(let code, _): ErrorCode(rawValue: code)?.isRetriable ?? false
        default: false
        }
    }

    /// The key under which a report counts it.
    var reason: String {
        switch self {
        case .network: "CONNECTION_CLOSED"
        case .errorCode(let code, _): BrokerConnection.errorName(code)
        default: description
        }
    }

    /// EX_USAGE for a wrong command line, 1 for a run that failed.
    var exitCode: Int32 {
        if case .usage = self { 64 } else { 1 }
    }
}
