import Bytes
import NodeCore
import Platform
import RaftRuntime
import Synchronization

/// The releases that the other nodes run; each process is asked until it has responded once.
package final class PeerReleases: Sendable {
    private let known = Mutex<[Int32: (incarnation: UInt64, version: String)]>([:])

    package init() {}

    /// By node id, of those that are heard and say.
    package func all(livePeers: [Int32: UInt64], _ calls: (any NodeCalls)?) async -> [Int32: String]
    {
        var versions: [Int32: String] = [:]
        for (id, incarnation) in livePeers.sorted(by: { $0.key < $1.key }) {
            if let entry = known.withLock({ $0[id] }), entry.incarnation == incarnation {
                versions[id] = entry.version
            } else if let bytes = try? await calls?.call(
                id,
                .release,
                ByteSlice(),
                within: .milliseconds(250)
            ) {
                let version = bytes.withUnsafeBytes {
                    String(decoding: $0.prefix(64), as: UTF8.self)
                }
                known.withLock { $0[id] = (incarnation, version) }
                versions[id] = version
            }
        }
        return versions
    }
}
