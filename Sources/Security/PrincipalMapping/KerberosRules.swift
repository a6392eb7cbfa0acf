import Patterns

/// A principal of one or two components, as in `alice@REALM` or `kafka/host@REALM`.
package struct KerberosName {
    package let components: [String]
    package let realm: String

    /// `nil` for any other form, which Kafka refuses too.
    package init?(_ text: String) {
        func split(_ text: String, at mark: Unicode.Scalar) -> [String] {
            text.unicodeScalars.split(separator: mark, omittingEmptySubsequences: false)
                .map(String.init)
        }
        let halves = split(text, at: "@")
        guard halves.count == 2, split(halves[1], at: "/").count == 1 else { return nil }
        (components, realm) = (split(halves[0], at: "/"), halves[1])
        guard components.count <= 2 else { return nil }
    }
}

/// Why a principal has no user name.
package struct UnmappedPrincipal: Error, Equatable, CustomStringConvertible {
    package let description: String
}

/// Turns a principal into a user name, by `sasl.kerberos.principal.to.local.rules`.
///
/// The rules have commas between them, and the first that applies decides. `DEFAULT` gives the first
/// component of a principal in the default realm; ``KerberosRule`` is the other form.
package struct KerberosRules: Sendable {
    private enum Rule {
        case ofDefaultRealm
        case custom(KerberosRule)
    }

    private var rules: [Rule] = []

    package init(_ text: String) throws(InvalidMappingRule) {
        for item in Array(text.utf8).split(separator: UInt8(ascii: ",")) {
            var rule = item.drop { $0 <= 0x20 }
            while let last = rule.last, last <= 0x20 { rule.removeLast() }
            guard !rule.isEmpty else { continue }
            do {
                let isDefault = rule.elementsEqual("DEFAULT".utf8)
                rules.append(isDefault ? .ofDefaultRealm : .custom(try KerberosRule(rule)))
            } catch {
                throw InvalidMappingRule("rule \(rules.count + 1): \(error)")
            }
        }
    }

    package func user(
        of principal: String,
        defaultRealm: String?
    ) throws(UnmappedPrincipal) -> String {
        guard let name = KerberosName(principal) else {
            throw .init(description: "the principal is neither NAME@REALM nor NAME/HOST@REALM")
        }
        // A KDC with anonymous PKINIT gives this principal to anybody (RFC 8062).
        guard name.components != ["WELLKNOWN", "ANONYMOUS"] else {
            throw .init(description: "the ticket is anonymous")
        }
        let isLocal = defaultRealm?.utf8.elementsEqual(name.realm.utf8) == true
        for rule in rules {
            let result: String? =
                switch rule {
                case .ofDefaultRealm: isLocal ? name.components[0] : nil
                case .custom(let rule): rule.user(of: name)
                }
            guard let user = result else { continue }
            guard !user.isEmpty, !user.utf8.contains(where: "/@".utf8.contains) else {
                throw .init(
                    description:
                        "sasl.kerberos.principal.to.local.rules gives a name that is empty,"
                        + " or has / or @"
                )
            }
            return user
        }
        throw .init(
            description: "no rule of sasl.kerberos.principal.to.local.rules applies; the default"
                + " realm is \(defaultRealm ?? "not set")"
        )
    }
}
