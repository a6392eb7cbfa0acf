import NodeCore
import Platform
import Security
import Synchronization

/// Limits each address's number of open connections and its rate of new connections.
final class ConnectionsPerAddress: Sendable {
    private let quotas: ClientQuotas?
    private let refusals: Counter
    /// The open connections per address, including addresses without a limit, which may get one
    /// later.
    ///
    /// An address without connections has no entry, so `max.connections` bounds the size.
    private let counts = Mutex<[String: Int]>([:])

    init(quotas: ClientQuotas?, refusals: Counter) {
        self.quotas = quotas
        self.refusals = refusals
    }

    /// Counts a connection until ``remove(_:)``, or reports that its address is at a limit.
    func admit(_ client: ClientConnection, within limits: AddressLimits) -> Bool {
        guard let refusal = count(client.identity.host, within: limits) else { return true }
        refusals.increment()
        client.reportBadInput(refusal)
        return false
    }

    func remove(_ client: ClientConnection) {
        let host = client.identity.host
        counts.withLock {
            guard let count = $0[host] else {
                preconditionFailure("\(host) has no connection to end")
            }
            $0[host] = count > 1 ? count - 1 : nil
        }
    }

    /// Counts a connection, or returns the reason why it is refused.
    private func count(_ host: String, within limits: AddressLimits) -> String? {
        guard quotas?.admitsConnection(from: host) ?? true else {
            return "its address is over its quota connection_creation_rate"
        }
        let limit = limits.overrides[host] ?? limits.connections
        return counts.withLock { counts -> String? in
            guard counts[host, default: 0] < limit else {
                return "its address may have \(limit) connections; see max.connections.per.ip and"
                    + " its overrides"
            }
            counts[host, default: 0] += 1
            return nil
        }
    }
}
