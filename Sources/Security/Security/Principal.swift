/// Who a client is, as ACLs and quotas name it.
///
/// Names are compared by their bytes, as in Kafka: two spellings that Unicode treats as equivalent
/// are two users.
package struct Principal: Hashable, Sendable, CustomStringConvertible {
    package let type: String
    package let name: String

    /// A client that has not authenticated.
    package static let anonymous = Principal(user: "ANONYMOUS")

    package init(user name: String) {
        type = "User"
        self.name = name
    }

    /// A group that a token names; `*` in an ACL stands for every group.
    package init(group name: String) {
        type = "Group"
        self.name = name
    }

    /// Reads Kafka's `Type:name`.
    package init?(_ text: String) {
        guard let colon = text.utf8.firstIndex(of: UInt8(ascii: ":")) else { return nil }
        type = String(decoding: text.utf8[..<colon], as: UTF8.self)
        name = String(decoding: text.utf8[colon...].dropFirst(), as: UTF8.self)
    }

    package var description: String { "\(type):\(name)" }

    package var isGroup: Bool { type == "Group" }

    package static func == (a: Self, b: Self) -> Bool {
        a.name.utf8.elementsEqual(b.name.utf8) && a.type.utf8.elementsEqual(b.type.utf8)
    }
}
