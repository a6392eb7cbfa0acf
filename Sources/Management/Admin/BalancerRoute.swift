import Platform

/// The routes under `/admin/cluster/balancer`; a pause is a dynamic configuration.
package enum BalancerRoute: Sendable, Equatable {
    case status
    /// The partitions' rates, for the plans of `chronik`.
    case traffic
    case pin(topic: String, Bool)

    private static let base = "/admin/cluster/balancer"
    static let templates = ["", "/traffic", "/pin/{topic}", "/unpin/{topic}"].map { base + $0 }

    init?(_ path: String) {
        guard (path + "/").hasPrefix(Self.base + "/") else { return nil }
        let words = path.dropFirst(Self.base.count).split(separator: "/")
        switch (words.first, words.count) {
        case (nil, _): self = .status
        case ("traffic", 1): self = .traffic
        case ("pin", 2), ("unpin", 2): self = .pin(topic: String(words[1]), words[0] == "pin")
        default: return nil
        }
    }

    func response(from backend: any BalancerBackend, to caller: AdminCaller) async -> AdminResponse
    {
        do {
            return .json(try await backend.respond(to: self) { caller.mayDescribe(topic: $0) })
        } catch {
            return error.response
        }
    }
}

/// The node behind the balancer's routes; it is called on an event loop.
package protocol BalancerBackend: Sendable {
    func respond(
        to route: BalancerRoute,
        isVisible: @escaping @Sendable (_ topic: String) -> Bool
    ) async throws(ConsoleError) -> JSONValue
}
