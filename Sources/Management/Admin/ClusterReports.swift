import Platform

/// A report about the whole cluster, which `/admin/cluster` and the console's `/api/v1` both serve.
package enum ClusterReport: String, CaseIterable, Sendable {
    case connections, usage

    var parameterNames: [String] {
        switch self {
        case .connections:
            ["node", "user", "client_id", "address", "search", "sort", "order", "limit"]
        case .usage: ["node", "limit"]
        }
    }
}

/// Assembles reports; it is called on an event loop, for callers with Describe on the cluster.
package protocol ClusterReports: Sendable {
    func report(
        _ report: ClusterReport,
        _ parameters: ConsoleParameters,
        for caller: ConsoleCaller
    ) async throws(ConsoleError) -> JSONValue
}
