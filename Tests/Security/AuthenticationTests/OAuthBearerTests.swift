import KafkaMessages
import TestSupport
import Testing

@testable import Authentication

struct OAuthBearerTests {
    private struct Tokens: TokenValidator {
        func validate(_ token: [UInt8]) async -> TokenVerdict {
            switch text(token) {
            case "a.B-9_~+/==": .valid(TokenClaims(subject: "alice", expiresAt: 7))
            case "accent": .valid(TokenClaims(subject: "jose\u{301}", expiresAt: 7))
            case "early": .unavailable(reason: "no keys")
            default: .invalid(reason: "wrong signature")
            }
        }
    }

    /// `|` stands for the separator.
    private func respond(to message: String) async -> SaslStep {
        await OAuthBearerServer(validator: Tokens())
            .respond(to: bytes(message).map { $0 == UInt8(ascii: "|") ? 1 : $0 })
    }

    @Test(arguments: [
        "n,,|auth=Bearer a.B-9_~+/==||", "n,a=alice,|auth=bEARER   a.B-9_~+/==||",
        "n,,|host=broker|auth=Bearer a.B-9_~+/==|traceId=a b=c||",
    ])
    func `a valid token gives its subject and expiry`(_ message: String) async {
        await expectEqual(
            respond(to: message),
            .authenticated(user: "alice", message: [], expiresAt: 7)
        )
    }

    @Test func `a subject is spelled as the names in ACLs are`() async {
        let user = await respond(to: "n,,|auth=Bearer accent||").user
        expectEqual(user, String(wireBytes: bytes("jose\u{301}")))
        #expect(user != String(wireBytes: bytes("jos\u{e9}")))
    }

    // RFC 7628, section 3.2.2.
    @Test func `an invalid token gets a status in response, and its reason stays here`() async {
        let status = #"{"status":"invalid_token"}"#
        let failure = SaslFailure(
            reason: "wrong signature",
            message: status,
            challenge: bytes(status)
        )
        await expectEqual(respond(to: "n,,|auth=Bearer forged||"), .failed(failure))
        await expectEqual(respond(to: "n,,|auth=Bearer early||"), .unavailable(reason: "no keys"))
    }

    // CVE-2017-12610.
    @Test func `the authorization id must be the subject`() async {
        let step = await respond(to: "n,a=admin,|auth=Bearer a.B-9_~+/==||")
        expectEqual(step, .failed(.otherAuthorizationID(user: "alice")))
    }

    @Test(arguments: [
        "", "|", "n,,||", "n,,|||", "n,,|auth=Bearer secret|", "n,,auth=Bearer secret||",
        "y,,|auth=Bearer secret||", "n,,|auth=Basic secret||", "n,,|auth=Bearer ||",
        "n,,|auth=Bearer secret x||", "n,,|auth=Bearer secret=x||", "n,,|auth=Bearersecret||",
        "n,,|auth=Bearer secret|auth=Bearer secret||", "n,,|host=secret||",
        "n,,|auth=Bearer secret|a1=b||", "n,,|auth=Bearer secret|a=\u{e9}||",
    ])
    func `a malformed message fails without being quoted`(_ message: String) async throws {
        let failure = try unwrap(await respond(to: message).failure)
        expectTrue(failure.reason.hasPrefix("malformed"))
        expectTrue(!"\(failure)".contains("secret"))
    }
}
