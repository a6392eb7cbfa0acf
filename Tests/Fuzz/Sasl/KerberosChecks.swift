import FuzzDriver
import PrincipalMapping

@testable import Kerberos

/// What must hold of any Kerberos rules, principal and choice of a security layer.
enum KerberosChecks {
    /// The rules and the principal have a line break between them.
    static func mapping(_ input: [UInt8]) {
        let lines = input.split(separator: 0x0a, maxSplits: 1).map {
            String(decoding: $0, as: UTF8.self)
        }
        guard lines.count == 2, let rules = try? KerberosRules(lines[0]),
            let user = try? rules.user(of: lines[1], defaultRealm: "R")
        else { return }
        require(
            !user.isEmpty && !user.utf8.contains(where: "/@".utf8.contains),
            "the name is not simple"
        )
        require(
            lines[1].utf8.count { $0 == UInt8(ascii: "@") } == 1,
            "the principal has no single realm"
        )
    }

    static func securityLayer(_ input: [UInt8]) { try? SecurityLayer.requireNone(in: input) }
}
