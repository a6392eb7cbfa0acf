import KafkaClient

/// Why a run could not be carried out.
enum BenchError: Error, CustomStringConvertible {
    case usage(String)
    case network(String)
    case client(ClientError)
    case file(String)
    /// The Raft groups did not behave as required.
    case raft(String)

    var description: String {
        switch self {
        case .usage(let text), .network(let text), .file(let text), .raft(let text): text
        case .client(let error): "\(error)"
        }
    }

    /// EX_USAGE for a wrong command line, 1 for a run that failed.
    var exitCode: Int32 {
        if case .usage = self { 64 } else { 1 }
    }
}
