import Platform
import Security

/// Whether a node could start again, and rejoin its cluster, with its files as they are now.
package enum StartCheck: Sendable, Equatable {
    case passed
    case failed(reason: String)
    case unknown(reason: String)

    /// The reason of a failure may quote settings, so it needs the right to read those.
    func json(of node: Int32, for caller: AdminCaller) -> JSONValue {
        let hidden = "reading the reason needs DescribeConfigs on the cluster"
        let (result, reason): (String, String?) =
            switch self {
            case .passed: ("passed", nil)
            case .failed(let reason): ("failed", caller.may(.describeConfigs) ? reason : hidden)
            case .unknown(let reason): ("unknown", reason)
            }
        return .object([
            "id": .integer(node), "result": .string(result), "reason": .optional(reason),
        ])
    }
}
