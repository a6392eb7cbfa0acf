import Synchronization

/// The software that a connection's ApiVersions request named (KIP-511).
package final class ClientSoftware: ConnectionState {
    private static let maxBytes = 255

    private let labels = Mutex<(name: String, version: String)?>(nil)

    package init() {}

    /// `nil` until the client has sent its software name.
    package var current: (name: String, version: String)? { labels.withLock { $0 } }

    /// Stores the name and version, which must be ASCII.
    package func set(name: String, version: String) {
        let limit = Self.maxBytes
        labels.withLock { $0 = (String(name.prefix(limit)), String(version.prefix(limit))) }
    }
}
