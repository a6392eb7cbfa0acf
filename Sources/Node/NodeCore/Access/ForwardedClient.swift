import Bytes
import ClusterMetadata
import KafkaProtocol
import Security

/// The client on whose behalf a node forwards a metadata command or a produce.
///
/// From ``FeatureLevel/level3`` on it precedes the request; neither kind of request begins with one of
/// the markers.
package struct ForwardedClient: Equatable, Sendable, BinaryCodable {
    private static let marker = UInt8.max
    /// Needs ``FeatureLevel/level6``.
    private static let markerWithGroups = UInt8.max - 1

    /// The node that the client is connected to.
    let node: NodeID
    package let identity: ClientIdentity

    package static let layout = Layout<Self>(cases: [
        Case(marker, fields(groups: .constant([]))) { $0.identity.groups.isEmpty },
        Case(markerWithGroups, fields(groups: .groups)) { _ in true },
    ]) { .unsupportedVersion(Int16($0)) }

    private static func fields(groups: Layout<[Principal]>) -> Layout<Self> {
        Layout(
            {
                Self(
                    node: $0,
                    identity: ClientIdentity(principal: $1, groups: $4, host: $2, listener: $3)
                )
            },
            fields: Field(\Self.node),
            Field(\Self.identity.principal),
            Field(\Self.identity.host),
            Field(\Self.identity.listener),
            Field(\Self.identity.groups, as: groups)
        )
    }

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
        guard try reader.read(UInt8.self) >= markerWithGroups else { return (nil, payload) }
        reader = ByteReader(payload)
        return (try Self(from: &reader), try reader.readSlice(reader.remaining))
    }
}

extension PublishedImage {
    /// `nil` while other nodes may be unable to read it.
    ///
    /// This node has applied the denials of the client's groups. So below level 6, where the groups
    /// stay behind, the other node can only refuse more.
    package func forwarded(_ identity: ClientIdentity, by node: NodeID) -> ForwardedClient? {
        let level = read { $0.featureLevel }
        var identity = identity
        if level < .level6 { identity.groups = [] }
        return level >= .level3 ? ForwardedClient(node: node, identity: identity) : nil
    }
}
