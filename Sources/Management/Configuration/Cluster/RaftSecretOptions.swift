import Bytes
import Cryptography
import Platform
import Security

/// The `raft.secret.*` settings.
package struct RaftSecretOptions: Sendable {
    static let maxSecrets = 4
    /// A recorded handshake allows guessing offline, so a secret must be long.
    static let secretBytes = 32...1024

    /// Nodes of all releases must derive the same secret from a password, so these never change.
    private static let derivation = (salt: "chronik raft secret", iterations: Int32(600_000))

    package var file: String?
    var required: Bool?
    /// Set only if there is no secret file.
    var password: NodePassword.Verdict?

    /// The listener whose password replaces the file.
    package var passwordListener: String? {
        guard case .used(let login) = password else { return nil }
        return login.listener
    }

    var isSet: Bool { file != nil || passwordListener != nil }

    static let settings = [
        Setting(
            "raft.secret.file",
            optional: \.cluster.secret.file,
            .path("FILE", "a file"),
            "File with a secret that nodes prove to each other on raft.addr; one per line, and two nodes need one in common. It encrypts nothing."
        ),
        Setting(
            "raft.secret.required",
            optional: \.cluster.secret.required,
            .flag,
            "Refuse peers and gRPC calls without a secret; else true with raft.secret.file. Turn it off while a running cluster gets its first one."
        ),
    ]

    /// Whether a node without a secret is refused.
    package var isRequired: Bool { isSet && required != false }

    /// The secrets in the file, or the one derived from the password; none without either.
    package func read() throws(ConfigurationError) -> [String] {
        guard case .used(let login) = password else {
            return try read { (path) throws(ConfigurationError) in try TextFile.read(path) }
        }
        // A password is shorter than a secret, so each guess is made to cost more.
        let key = HashFunction.sha256.pbkdf2(
            Array(login.password.text.utf8),
            salt: Array(Self.derivation.salt.utf8),
            iterations: Self.derivation.iterations
        )
        return [key.hexadecimal]
    }

    func read(
        _ readFile: (String) throws(ConfigurationError) -> String
    ) throws(ConfigurationError) -> [String] {
        guard let file else { return [] }
        let text: String
        do {
            text = try readFile(file)
        } catch {
            throw ConfigurationError("raft.secret.file: \(error.message)")
        }
        var secrets: [String] = []
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (index, line) in lines.map(\.trimmed).enumerated() where !line.isEmpty {
            guard Self.secretBytes.contains(line.utf8.count),
                line.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f })
            else {
                throw ConfigurationError(
                    "raft.secret.file: line \(index + 1) of \(file) is not a secret; expected 32 to 1024 "
                        + "printable ASCII characters without spaces, as from openssl rand -hex 32"
                )
            }
            secrets.append(line)
        }
        guard (1...Self.maxSecrets).contains(secrets.count) else {
            throw ConfigurationError(
                "raft.secret.file: \(file) has \(secrets.count) secrets; expected 1 to "
                    + "\(Self.maxSecrets), one per line, as from openssl rand -hex 32"
            )
        }
        return secrets
    }
}
