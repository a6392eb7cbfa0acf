import Authentication
import Cryptography
import KafkaClient
import KafkaMessages
import Platform
import Security

/// Reads and changes SCRAM credentials; a request can change only one mechanism of a user.
struct Credentials {
    let client: BatchClient

    static func cell(_ mechanisms: [ScramMechanism]) -> Cell {
        .list(mechanisms.map { .text($0.sasl.rawValue) })
    }

    /// As in `a password for SCRAM-SHA-256`.
    static func passwords(for mechanisms: [ScramMechanism]) -> String {
        mechanisms.isEmpty
            ? "no password" : "a password for " + andList(mechanisms.map(\.sasl.rawValue))
    }

    static func unknown(_ user: String) -> CommandError {
        CommandError("there is no user \(user.wireText)", remedy: "see `chronik user list`")
    }

    /// Every user with the mechanisms that it has a password for.
    func all() async throws(ClientError) -> [String: [ScramMechanism]] {
        var request = DescribeUserScramCredentialsRequest()
        request.users = nil
        let response = try await client.cluster.send(request, to: .controller) { [$0.errorCode] }
        try ClientError.check(response.errorCode, "users", message: response.errorMessage)
        var users: [String: [ScramMechanism]] = [:]
        for result in response.results {
            try ClientError.check(result.errorCode, "users", message: result.errorMessage)
            users[result.user] = result.credentialInfos.compactMap { .init(rawValue: $0.mechanism) }
        }
        return users
    }

    /// Prints the mechanisms that took the password, and the password if it was generated.
    ///
    /// A request that fails may have taken effect, so a generated password is printed however
    /// the command ends.
    func set(
        _ password: NewPassword,
        of user: String,
        for mechanisms: [ScramMechanism]
    ) async throws {
        let context = client.context
        let random = SecureRandom(context.platform)
        let generated = password.isGenerated ? String(decoding: password.bytes, as: UTF8.self) : nil
        if let generated {
            context.interrupt.handle { [output = context.output] in
                output.print(Details(["user": .name(user), "password": .text(generated)]))
                output.note("the password may already be set; interrupt again to stop waiting")
            }
        }
        var changed: [ScramMechanism] = []
        defer {
            var details = Details(["user": .name(user), "mechanisms": Self.cell(changed)])
            if let generated { details.fields.append(("password", .text(generated))) }
            // Scripts copy a generated password from its own line.
            if generated != nil {
                context.output.print(details)
            } else if !changed.isEmpty {
                context.output.print(
                    "Gave user \(user.wireText) \(Self.passwords(for: changed)).",
                    json: details.json
                )
            }
        }
        for mechanism in mechanisms {
            let salt = random.bytes(Scram.saltBytes)
            let request = AlterUserScramCredentialsRequest(
                user: user,
                mechanism,
                password: password.bytes,
                salt: salt
            )
            let done = try await alter([user], mechanism) { _ in request }
            if done.isEmpty { break }
            changed.append(mechanism)
        }
    }

    /// The users whose credential is gone; the others are reported.
    func delete(_ mechanism: ScramMechanism, of users: [String]) async throws -> [String] {
        try await alter(users, mechanism) { .init(deleting: mechanism, of: $0) }
    }

    private func alter(
        _ users: [String],
        _ mechanism: ScramMechanism,
        _ request: ([String]) -> AlterUserScramCredentialsRequest
    ) async throws -> [String] {
        let results = try await client.ask(about: users, .to(.controller)) {
            request($0)
        } entries: { response, _ in
            response.results.map {
                .init($0.user, (), $0, "\(mechanism.sasl.rawValue) of user \($0.user)")
            }
        }
        return client.failures.values(of: users, in: results).map(\.key)
    }
}
