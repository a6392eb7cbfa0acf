import Authentication
import Cryptography
import Platform
import Security
import TestSupport
import Testing

@testable import Admin

/// Its page is the state; a code is the groups of `ada` with commas between, or `none` for no claim.
private struct ScriptedProvider: SignOnProvider {
    let issuer = "https://provider"
    let redirectURL = "https://node:9644/"

    func loginURL(for secrets: SignOnSecrets) -> String { secrets.state }

    func redeem(_ code: String, with secrets: SignOnSecrets) -> TokenVerdict {
        if code == "wrong" { return .invalid(reason: "the provider refuses the code") }
        if code == "later" { return .unavailable(reason: "it is down") }
        let groups = code == "none" ? nil : code.split(separator: ",").map(String.init)
        return .valid(TokenClaims(subject: "ada", groups: groups, expiresAt: 1))
    }
}

struct SingleSignOnTests {
    private static let page = "https://node:9644/#/topics/a b"

    private let clock = ScriptedClock()
    private let request = AdminRequest(method: "POST", path: "/api/v1/session", clientHost: "::1")
    private let signOn: SingleSignOn
    private var access = ScriptedAccess()

    init() {
        signOn = SingleSignOn(
            ScriptedProvider(),
            port: .admin(token: nil, users: .required, on: ScriptedAccess.platform),
            random: SecureRandom(key: [1]),
            clock: clock
        )
    }

    /// What the tab posts when it is back from the provider.
    private func begin(code: String = "staff") async throws -> [String: String] {
        let begun = try await signOn.begin(returningTo: Self.page, request, access)
        return [
            "attempt": try unwrap(begun["attempt"]?.stringValue),
            "state": try unwrap(begun["url"]?.stringValue), "code": code,
        ]
    }

    /// The caller and its groups, or the status and the message of the refusal.
    private func finish(_ given: [String: String]) async -> String {
        do throws(ConsoleError) {
            let parameters = try ConsoleParameters(
                query: given.map { ($0, $1) },
                allowed: SingleSignOn.parameterNames
            )
            let (caller, page) = try await signOn.finish(parameters, request, access)
            expectEqual(page, Self.page)
            expectEqual(caller.login, .application(expiresAt: nil))
            return "\(caller.identity.principal) \(caller.identity.groups)"
        } catch {
            return "\(error.status) \(error.message)"
        }
    }

    @Test func `a login gives the token's user and groups, once`() async throws {
        let given = try await begin(code: "a,b")
        await expectEqual(finish(given), "User:ada [Group:a, Group:b]")
        #expect(access.events.isEmpty)
        clock.advance(by: SingleSignOn.attemptLifetime.rawValue - 1)
        // Each success forgets the logins that are too old.
        try await expectEqual(finish(begin()), "User:ada [Group:staff]")
        await expectContains(finish(given), "used already")
        expectEqual(access.events.count, 1)
    }

    @Test func `an attempt lasts ten minutes, and its tab cannot extend it`() async throws {
        let (first, second) = (try await begin(), try await begin())
        clock.advance(by: SingleSignOn.attemptLifetime.rawValue - 1)
        await expectEqual(finish(first), "User:ada [Group:staff]")
        clock.advance(by: 1)
        await expectContains(finish(second), "longer than 10 minutes")
        var extended = second
        extended["attempt"] =
            "\(try unwrap(second["attempt"]).prefix { $0 != " " }) \(Int64.max) \(Self.page)"
        await expectContains(finish(extended), "the state is not")
    }

    @Test(
        arguments: [
            ("state", "other", "the state is not"), ("state", nil, "the state is not"),
            ("attempt", nil, "the state is not"), ("iss", "https://other", "issuer"),
            ("error", "access_denied", "access_denied"), ("code", nil, "no code"),
            ("code", "wrong", "refuses the code"),
        ] as [(String, String?, String)]
    )
    func `a wrong response is refused and audited, and does not use up the attempt`(
        name: String,
        value: String?,
        reason: String
    ) async throws {
        let given = try await begin()
        var changed = given
        changed[name] = value
        let refusal = await finish(changed)
        expectContains(refusal, "401 ")
        expectContains(refusal, reason)
        expectContains("\(access.events.map(\.details))", reason)
        await expectEqual(finish(given), "User:ada [Group:staff]")
    }

    @Test func `a provider that is down is no failed login`() async throws {
        try await expectContains(finish(begin(code: "later")), "503 ")
        #expect(access.events.isEmpty)
    }

    @Test mutating func `a token without the claim is refused while groups have denials`()
        async throws
    {
        try await expectEqual(finish(begin(code: "none")), "User:ada []")
        access = ScriptedAccess(enforcesGroupDenials: true)
        try await expectContains(finish(begin(code: "none")), "ACLs deny to groups")
        try await expectEqual(finish(begin(code: "")), "User:ada []")
    }

    @Test(arguments: [
        "https://other/", "https://node:9644", "https://node:9644//other", "https://node:9644/?x",
        "",
    ])
    func `a login returns only to the console`(page: String) async {
        let refusal = await #expect(throws: ConsoleError.self) {
            try await signOn.begin(returningTo: page, request, access)
        }
        expectEqual(refusal?.status, 403)
        expectEqual(access.events.count, 1)
    }
}
