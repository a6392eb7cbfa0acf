import Bytes
import ClusterMetadata
import KafkaMessages
import NodeCore
import Platform
import Security

/// On whose behalf a client inside a node acts.
package struct NodeCaller: Sendable, Hashable, BinaryCodable {
    /// The port at which the caller has logged in; the numbers are on the wire.
    package enum Port: UInt8, Sendable, BinaryCodable {
        case console = 1
        case http = 2
        /// An HTTP port that the operator has opened to anonymous callers, whatever the listeners
        /// demand.
        case openHTTP = 3

        package var clientID: String { self == .console ? "chronik-console" : "chronik-http" }
        var listenerName: String { self == .console ? "admin" : "http" }
    }

    package let principal: Principal
    package let groups: [Principal]
    package let host: String
    package let port: Port

    package init(_ identity: ClientIdentity, at port: Port) {
        (principal, groups, host) = (identity.principal, identity.groups, identity.host)
        self.port = port
    }

    package var identity: ClientIdentity {
        ClientIdentity(
            principal: principal,
            groups: groups,
            host: host,
            listener: port.listenerName
        )
    }

    package static let layout = Layout<Self>(
        { Self(ClientIdentity(principal: $0, groups: $1, host: $2, listener: ""), at: $3) },
        fields: Field(\Self.principal, as: ForwardedRequest.principal),
        Field(\Self.groups, as: groups),
        Field(\Self.host, as: .shortText),
        Field(\Self.port)
    )

    private static let groups = Layout<[Principal]?>.optional(.groups)
        .map({ $0 ?? [] }, encoding: { $0.isEmpty ? nil : $0 })
}

/// A Kafka request on a connection from another node's client.
struct RemoteRequest: Sendable, Equatable, BinaryCodable {
    let connection: UInt64
    let caller: NodeCaller
    /// How long the request may wait for its quota.
    let quotaTimeout: Nanoseconds
    let frame: ByteSlice

    static let layout = Layout(
        Self.init,
        fields: Field(\Self.connection),
        Field(\Self.caller),
        Field(\Self.quotaTimeout),
        Field(\Self.frame, as: .rest)
    )
}

/// What has become of a request of a client inside a node.
enum SessionOutcome: Sendable, Equatable, BinaryCodable {
    /// Without its length.
    case response(ByteSlice)
    /// A socket's connection would have been closed.
    case closed
    /// The request has not started.
    case overQuota
    /// The node's listeners would not serve an anonymous caller.
    case loginRequired

    static let layout = Layout<Self>(cases: [
        Case(1, Self.response, as: .rest) {
            if case .response(let bytes) = $0 { bytes } else { nil }
        },
        Case(2, .closed),
        Case(3, .overQuota),
        Case(4, .loginRequired),
    ])
}
