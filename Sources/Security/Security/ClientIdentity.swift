import Glibc
import Platform

/// The sender of a request, by which the request is authorized, throttled and audited.
package struct ClientIdentity: Equatable, Sendable {
    /// A token with more groups is refused, because leaving one out would drop its denials.
    package static let maxGroups = 256

    package var principal: Principal
    /// The groups that the client's token names; other logins have none.
    package var groups: [Principal]
    /// The peer's IP address, without port or brackets.
    package var host: String
    /// The name of the listener that the client connected to.
    package var listener: String

    package init(principal: Principal, groups: [Principal] = [], host: String, listener: String) {
        self.principal = principal
        self.groups = groups
        self.host = host
        self.listener = listener
    }

    /// An IP address as ``host`` spells it; `nil` for anything else, such as a host name.
    package static func host(ofAddress text: String) -> String? {
        let isBracketed = text.hasPrefix("[") && text.hasSuffix("]")
        let bare = isBracketed ? String(text.dropFirst().dropLast()) : text
        let family = bare.contains(":") ? AF_INET6 : AF_INET
        var address = in6_addr()
        var printed = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        guard !bare.utf8.contains(0), inet_pton(family, bare, &address) == 1,
            inet_ntop(family, &address, &printed, socklen_t(INET6_ADDRSTRLEN)) != nil
        else { return nil }
        let bytes = printed.prefix { $0 != 0 }.map(UInt8.init(bitPattern:))
        let peer = SocketAddress(host: String(decoding: bytes, as: UTF8.self), port: 0)
        return host(ofPeer: "\(peer)")
    }

    /// The host of a socket's `host:port`.
    ///
    /// An IPv4 client has the same one whether the listener is bound to IPv4 or to IPv6.
    package static func host(ofPeer peer: String) -> String {
        guard let host = SocketAddress(peer)?.host else { return peer }
        let mapped = "::ffff:"
        return host.hasPrefix(mapped) && host.contains(".")
            ? String(host.dropFirst(mapped.count)) : host
    }
}
