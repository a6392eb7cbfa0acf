import Bytes
import ClusterMetadata
import KafkaProtocol
import Security

/// The client on whose behalf a node forwards a metadata command or a produce.
///
/// From ``FeatureLevel/level3`` on it precedes the request; neither kind of request begins with the
/// marker.
package struct ForwardedClient: Equatable, Sendable, BinaryCodable {
    private static let marker = UInt8.max

    /// The node that the client is connected to.
    let node: NodeID
    let identity: ClientIdentity

    package static let layout = Layout(
        { Self(node: $0, identity: ClientIdentity(principal: $1, host: $2, listener: $3)) },
        \.node,
        \.identity.principal,
        \.identity.host,
        \.identity.listener
    ).prefixed(by: marker) { .unsupportedVersion(Int16($0)) }

    package func prepended(to request: ByteSlice) -> ByteSlice {
        var writer = ByteWriter(capacity: 128 + request.count)
        write(to: &writer)
        writer.write(request)
        return writer.finishContiguous()
    }

    /// Splits a payload; the client is `nil` for a node's own request, and at an earlier feature
    /// level.
    package static func split(
        _ payload: ByteSlice
    ) throws(MalformedBytes) -> (client: Self?, request: ByteSlice) {
        var reader = ByteReader(payload)
        guard try reader.read(UInt8.self) == marker else { return (nil, payload) }
        reader = ByteReader(payload)
        return (try Self(from: &reader), try reader.readSlice(reader.remaining))
    }
}

extension PublishedImage {
    /// `nil` while other nodes may be unable to read it.
    package func forwarded(_ identity: ClientIdentity, by node: NodeID) -> ForwardedClient? {
        read { $0.featureLevel } >= .level3 ? ForwardedClient(node: node, identity: identity) : nil
    }
}
