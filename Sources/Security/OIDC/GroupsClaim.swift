import Platform
import Security

/// Reads a token's groups, and refuses the token unless it can read all of them.
///
/// A group that was left out would lose its denials.
struct GroupsClaim: Sendable {
    static let maxNameBytes = 512

    /// The name of a claim, or else a path such as `realm_access.roles`.
    let name: String

    /// Sorted and distinct; `nil` if the token lacks the claim.
    func groups(in claims: JSONValue) throws(TokenError) -> [String]? {
        // Microsoft Entra ID marks a token whose groups did not fit in one of these ways.
        let isElsewhere = claims["_claim_names"]?[name] != nil
        let value = try find(in: claims)
        guard !isElsewhere, value != nil || name != "groups" || claims["hasgroups"] == nil else {
            throw .groups(
                "only points to the groups; have the provider send fewer, such as those that are"
                    + " assigned to the application"
            )
        }
        guard let value else { return nil }
        // Some providers send a single group without a list. Its commas are part of its name.
        let items = value.arrayValue ?? (value.equals("") ? [] : [value])
        let names = items.compactMap(\.stringValue).map { Array($0.utf8) }
        guard names.count == items.count, names.allSatisfy(Self.isName) else {
            throw .groups(
                "is not a list of texts of 1 to \(Self.maxNameBytes) bytes without control characters"
            )
        }
        let distinct = Set(names).sorted { $0.lexicographicallyPrecedes($1) }
        guard distinct.count <= ClientIdentity.maxGroups else {
            throw .groups(
                "has more than \(ClientIdentity.maxGroups) groups; have the provider send fewer"
            )
        }
        return distinct.map { String(decoding: $0, as: UTF8.self) }
    }

    /// The whole name comes first, because some providers name claims by URLs, which have dots.
    private func find(in claims: JSONValue) throws(TokenError) -> JSONValue? {
        var value = claims
        for part in claims[name] == nil ? name.split(separator: ".").map(String.init) : [name] {
            guard value.members != nil else {
                throw .groups("leads through a value that is no object")
            }
            guard let inner = value[part] else { return nil }
            if case .null = inner { return nil }
            value = inner
        }
        return value
    }

    private static func isName(_ bytes: [UInt8]) -> Bool {
        (1...maxNameBytes).contains(bytes.count) && bytes.allSatisfy { $0 >= 0x20 }
    }
}
