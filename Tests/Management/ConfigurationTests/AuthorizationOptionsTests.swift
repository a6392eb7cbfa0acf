import Security
import ServerDefaults
import TestSupport
import Testing

@testable import Configuration

struct AuthorizationOptionsTests {
    @Test func `super users are separated by semicolons, as their names may have commas`() throws {
        let server = try Parsed(
            properties: "authorization.enable=true\nsuper.users= User:a ;User:CN=b,O=c;"
        ).server
        expectEqual(server.authorization.superUsers, ["a", "CN=b,O=c"].map(Principal.init(user:)))
        expectTrue(server.authorization.warnings(readsGroups: false) == [])
        expectTrue(server.authenticationIsOn)
    }

    @Test func `a super user without a type is an error`() {
        expectTrue(
            Parsed.refusal { try Parsed(properties: "super.users=admin") }.contains("User:admin")
        )
    }

    @Test(arguments: [
        ("super.users=User:a", "authorization.enable=true"),
        ("authorization.enable=true\nsuper.users=User:a,User:b", "semicolons"),
        ("authorization.enable=true\nsuper.users=user:a", "User:NAME"),
        ("authorization.enable=true\nsuper.users=Group:a", "sasl.oauthbearer.groups.claim.name"),
    ])
    func `super users without effect get a warning`(properties: String, remedy: String) throws {
        let warnings = try Parsed(properties: properties).warnings
        expectTrue(warnings.contains { $0.contains(remedy) })
    }
}
