import Bytes
import KafkaProtocol
import NodeCore
import Platform
import RaftRuntime
import Synchronization

/// The releases that the other nodes run; each process is asked until it has responded once.
package final class PeerReleases: Sendable {
    package static let call = NodeCall(.release, request: .nothing, response: version)
    private static let version = Layout<ByteSlice>.rest.map(
        { String(decoding: $0.prefix(64).array, as: UTF8.self) },
        encoding: { ByteSlice($0) }
    )

    private let known = Mutex<[NodeID: (incarnation: UInt64, version: String)]>([:])

    package init() {}

    /// Returns the release of each live peer that responds, by node id.
    package func all(
        livePeers: [NodeID: UInt64],
        _ calls: (any NodeCalls)?
    ) async -> [NodeID: String] {
        var versions: [NodeID: String] = [:]
        for (id, incarnation) in livePeers.sorted(by: { $0.key < $1.key }) {
            if let entry = known.withLock({ $0[id] }), entry.incarnation == incarnation {
                versions[id] = entry.version
            } else if let version = try? await calls?.send(
                Self.call,
                (),
                to: id,
                within: .milliseconds(250)
            ) {
                known.withLock { $0[id] = (incarnation, version) }
                versions[id] = version
            }
        }
        return versions
    }
}
