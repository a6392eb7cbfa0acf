import ClusterMetadata
import KafkaWire
import Platform

/// The union of all subscriptions that match a client.
package struct ClientSubscription: Equatable, Sendable {
    /// Sorted prefixes of names, or only `*`; empty if the client is to push nothing.
    package let metrics: [String]
    package let intervalMilliseconds: Int32
    /// A checksum of the above, so that all nodes agree on it without a record.
    package let id: Int32

    init(of instance: KafkaUUID, _ origin: ClientOrigin, among all: [ClientMetricsSubscription]) {
        let matching = all.filter { subscription in
            subscription.matches {
                switch $0 {
                case .instanceID: instance.description
                case .clientID: origin.clientID
                case .softwareName: origin.softwareName
                case .softwareVersion: origin.softwareVersion
                case .sourceAddress: origin.host
                case .sourcePort: String(origin.port)
                }
            }
        }
        let prefixes = Set(matching.flatMap(\.metrics))
        metrics = prefixes.contains("*") ? ["*"] : prefixes.sorted()
        intervalMilliseconds =
            matching.map(\.intervalMilliseconds).min()
            ?? ClientMetricsSubscription.defaultIntervalMilliseconds
        let content = Array("\(intervalMilliseconds),\(metrics.joined(separator: ","))".utf8)
        id = Int32(bitPattern: content.withUnsafeBytes { CRC32C.checksum($0) })
    }

    func includes(_ name: String) -> Bool {
        metrics.contains { $0 == "*" || name.utf8.starts(with: $0.utf8) }
    }
}
