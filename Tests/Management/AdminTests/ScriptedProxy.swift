import Security
import Synchronization

@testable import Admin

/// Responds with the caller's principal, except on the paths that it names.
final class ScriptedProxy: ProxyBackend {
    let requests = Mutex<[AdminRequest]>([])
    private let ended = Atomic(0)

    /// How many waiting requests have learnt of their end.
    var endings: Int { ended.load(ordering: .sequentiallyConsistent) }
    var requestCount: Int { requests.withLock { $0.count } }

    func respond(
        to request: AdminRequest,
        from client: ClientIdentity,
        in exchange: any HTTPExchange
    ) async -> AdminResponse {
        requests.withLock { $0.append(request) }
        let bytes = request.query.first.flatMap { Int($0.value) } ?? 0
        guard exchange.reserve(bytes) else { return .plain("full", status: 503) }
        switch request.path {
        case "/wait", "/wait/events":
            await withUnsafeContinuation { end in exchange.onEnd { end.resume() } }
            if exchange.hasEnded { ended.add(1, ordering: .sequentiallyConsistent) }
            return .plain("too late")
        case "/nothing": return .plain("ignored", status: 204)
        case "/large": return .plain(String(repeating: "x", count: bytes))
        default: return .plain("\(client.principal)")
        }
    }
}

extension ProxyRoutes {
    convenience init(
        users: AdminUsers = .none,
        origins: [String] = ["https://app.example"],
        alwaysAdmitsAnonymous: Bool = false
    ) {
        self.init(
            .proxy(users: users, on: ScriptedAccess.platform),
            hosts: AllowedHosts(),
            origins: AllowedOrigins(origins),
            alwaysAdmitsAnonymous: alwaysAdmitsAnonymous
        )
    }
}
