import Synchronization

/// Limits how many tokens and certificates of one address are checked at a time.
///
/// The checks share workers and may wait for a provider's keys. Without a limit, one address would
/// delay the logins of all others, and fill every slot for requests that wait for the node.
final class LoginQueue: Sendable {
    static let runningPerHost = 8
    static let limitPerHost = 96

    private struct Host {
        /// The number of running and waiting checks.
        var count = 0
        var waiting: [UnsafeContinuation<Bool, Never>] = []
    }

    private let hosts = Mutex<[String: Host]>([:])

    func run(for host: String, _ check: () async -> ApplicationLogin) async -> ApplicationLogin {
        guard await withUnsafeContinuation({ enter(host, $0) }) else {
            return .unavailable(reason: "\(Self.limitPerHost) logins of this address are waiting")
        }
        defer { leave(host) }
        return await check()
    }

    private func enter(_ name: String, _ continuation: UnsafeContinuation<Bool, Never>) {
        hosts.withLock { hosts in
            var host = hosts[name] ?? Host()
            guard host.count < Self.limitPerHost else {
                return continuation.resume(returning: false)
            }
            host.count += 1
            if host.count > Self.runningPerHost {
                host.waiting.append(continuation)
            } else {
                continuation.resume(returning: true)
            }
            hosts[name] = host
        }
    }

    private func leave(_ name: String) {
        hosts.withLock { hosts in
            guard var host = hosts[name] else { return }
            host.count -= 1
            if !host.waiting.isEmpty { host.waiting.removeFirst().resume(returning: true) }
            hosts[name] = host.count == 0 ? nil : host
        }
    }
}
