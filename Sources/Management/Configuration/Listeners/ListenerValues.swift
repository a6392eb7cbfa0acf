import Platform
import Security

/// An item of `listeners` or `advertised.listeners`.
struct ListenerAddress: Sendable, Equatable {
    static let maxCount = 16
    static let maxNameBytes = 64

    /// In upper case; `nil` for a bare `HOST:PORT`.
    var name: String?
    var address: SocketAddress

    /// A listener without a name is called PLAINTEXT.
    var effectiveName: String { name ?? SecurityProtocol.plaintext.rawValue }

    /// The text in upper case, if it is a valid listener name.
    static func name(_ text: some StringProtocol) -> String? {
        let isValid = text.allSatisfy {
            $0.isASCII && ($0.isLetter || $0.isNumber || "_-".contains($0))
        }
        return isValid && (1...maxNameBytes).contains(text.count) ? text.uppercased() : nil
    }
}

/// An item of `listener.security.protocol.map`.
struct ListenerProtocol: Sendable {
    let name: String
    let securityProtocol: SecurityProtocol
}

/// An item of `max.connections.per.ip.overrides`.
package struct AddressLimit: Sendable {
    /// As ``ClientIdentity/host`` spells it.
    package let host: String
    package let connections: Int
}

extension ValueType {
    /// Items with commas between, no two of which have the same key.
    fileprivate static func distinctItems<Item: Sendable>(
        _ placeholder: String,
        _ allowed: String,
        key: @escaping @Sendable (Item) -> String,
        parse: @escaping @Sendable (String) -> Item?,
        text: @escaping @Sendable (Item) -> String
    ) -> Self where Value == [Item] {
        Self(
            placeholder: placeholder,
            allowed: allowed,
            parse: { list in
                let items = list.listItems.compactMap(parse)
                let isWhole = !items.isEmpty && Set(items.map(key)).count == list.listItems.count
                return isWhole ? items : nil
            },
            text: { $0.map(text).joined(separator: ",") },
            form: .list
        )
    }
}

extension ValueType<[ListenerAddress]> {
    static let listeners = Self(
        placeholder: "HOST:PORT",
        allowed: ValueType<SocketAddress>.address.allowed
            + ", or up to \(ListenerAddress.maxCount) "
            + "listeners as NAME://HOST:PORT with commas between, each name once",
        parse: { text in
            guard text.contains("://") else {
                return ValueType<SocketAddress>.address.parse(text).map { [.init(address: $0)] }
            }
            return named.parse(text).flatMap { $0.count <= ListenerAddress.maxCount ? $0 : nil }
        },
        text: shortest,
        form: .listeners
    )

    private static let named = distinctItems(
        "",
        "",
        key: { (item: ListenerAddress) in item.effectiveName },
        parse: { item in
            let parts = item.split(separator: "://")
            guard parts.count == 2, let name = ListenerAddress.name(parts[0]),
                let address = ValueType<SocketAddress>.address.parse(String(parts[1]))
            else { return nil }
            return ListenerAddress(name: name, address: address)
        },
        text: { "\($0.effectiveName)://\($0.address)" }
    )

    private static func shortest(_ items: [ListenerAddress]) -> String {
        items.map(\.effectiveName) == [SecurityProtocol.plaintext.rawValue]
            ? "\(items[0].address)" : named.text(items)
    }
}

extension ValueType<[ListenerProtocol]> {
    static let listenerProtocols = distinctItems(
        "NAME:PROTOCOL,…",
        "NAME:PROTOCOL with commas between, each name once; the protocols are "
            + SecurityProtocol.allCases.map(\.rawValue).joined(separator: ", "),
        key: { (item: ListenerProtocol) in item.name },
        parse: { item in
            let parts = item.split(separator: ":").map(\.trimmed)
            guard parts.count == 2, let name = ListenerAddress.name(parts[0]),
                let securityProtocol = SecurityProtocol(rawValue: parts[1].uppercased())
            else { return nil }
            return ListenerProtocol(name: name, securityProtocol: securityProtocol)
        },
        text: { "\($0.name):\($0.securityProtocol.rawValue)" }
    )
}

extension ValueType<[AddressLimit]> {
    static let addressLimits = distinctItems(
        "IP:N,…",
        "IP:N with commas between, each IP address once; a host name that resolves at the start stands for its addresses",
        key: { (item: AddressLimit) in item.host },
        parse: { item in
            guard let colon = item.lastIndex(of: ":"),
                let count = Int32(item[colon...].dropFirst().trimmed), count >= 0,
                let host = ClientIdentity.host(ofAddress: item[..<colon].trimmed)
            else { return nil }
            return AddressLimit(host: host, connections: Int(count))
        },
        text: { "\($0.host):\($0.connections)" }
    )
}
