import Bytes
import Platform
import Security

extension ServerSettings {
    static let users = SettingGroup(
        heading: "Users",
        settings: [
            Setting(
                "bootstrap.user.file",
                optional: \.bootstrapUserFile,
                .path("FILE", "a file"),
                "File with one line, name:password. That user is created once per cluster, as a super user; later changes of the password in the file have no effect."
            ),
            Setting(
                "bootstrap.users.jaas.config",
                optional: \.firstUsersJaas,
                .secret("a PlainLoginModule with user_NAME options"),
                "Ordinary users that a start stores, with SCRAM credentials, once, if the cluster has none."
            ),
        ]
    )
}

/// The files that hold secrets; no error quotes their content.
extension ServerConfiguration {
    private static let maxFieldBytes = 1_024
    private static let maxFirstUsers = 256
    private static let keyBytes = 32

    /// `nil` without `bootstrap.user.file`.
    package func readBootstrapUser() throws(ConfigurationError) -> (
        name: String, password: [UInt8]
    )? {
        try readBootstrapUser(TextFile.read)
    }

    /// The users of `bootstrap.users.jaas.config`.
    package func firstUsers() throws(ConfigurationError) -> [(name: String, password: [UInt8])] {
        guard let firstUsersJaas else { return [] }
        do throws(ConfigurationError) {
            let users = try LoginModule.plainUsers(of: [JaasParser.module(in: firstUsersJaas.text)])
            guard (1...Self.maxFirstUsers).contains(users.passwords.count),
                users.passwords.allSatisfy({ !$0.key.isEmpty && !$0.value.text.isEmpty })
            else {
                throw ConfigurationError("expected 1 to \(Self.maxFirstUsers) users with passwords")
            }
            return users.passwords.map {
                (name: String(decoding: $0.key, as: UTF8.self), password: Array($0.value.text.utf8))
            }
        } catch {
            throw ConfigurationError("bootstrap.users.jaas.config: \(error.message)")
        }
    }

    /// `nil` without `object.store.encryption.key.file`.
    package func readEncryptionKey() throws(ConfigurationError) -> [UInt8]? {
        try readEncryptionKey(TextFile.read)
    }

    func readBootstrapUser(
        _ readFile: (String) throws(ConfigurationError) -> String
    ) throws(ConfigurationError) -> (name: String, password: [UInt8])? {
        guard let bootstrapUserFile else { return nil }
        let file = SecretFile(
            setting: "bootstrap.user.file",
            path: bootstrapUserFile,
            expected: "one line, name:password"
        )
        let line = try file.onlyLine(readFile)
        guard let colon = line.firstIndex(of: ":") else { throw file.error("has no colon") }
        let (name, password) = (line[..<colon], line[colon...].dropFirst())
        // The user is created once, so a guess about what was meant could not be corrected.
        guard line.first != "\"", line.first != "'" else { throw file.error("begins with a quote") }
        for (field, text) in [("name", name), ("password", password)] {
            guard let first = text.first, let last = text.last else {
                throw file.error("has an empty \(field)")
            }
            guard !first.properties.isWhitespace, !last.properties.isWhitespace else {
                throw file.error("has a space before or after the \(field)")
            }
            guard !text.contains(where: { $0.properties.generalCategory == .control }) else {
                throw file.error("has a control character in the \(field)")
            }
            guard String(text).utf8.count <= Self.maxFieldBytes else {
                throw file.error("has a \(field) of more than \(Self.maxFieldBytes) bytes")
            }
        }
        guard String(name) != "ANONYMOUS" else {
            throw file.error("names ANONYMOUS, which would make a super user of every stranger")
        }
        return (String(name), Array(String(password).utf8))
    }

    func readEncryptionKey(
        _ readFile: (String) throws(ConfigurationError) -> String
    ) throws(ConfigurationError) -> [UInt8]? {
        guard let path = objectStore.encryptionKeyFile else { return nil }
        let file = SecretFile(
            setting: "object.store.encryption.key.file",
            path: path,
            expected: "\(2 * Self.keyBytes) hexadecimal digits, as from `openssl rand -hex 32`"
        )
        let text = try file.onlyLine(readFile).filter { !$0.properties.isWhitespace }
        guard let key = [UInt8](hexadecimal: String(text).utf8), key.count == Self.keyBytes else {
            throw file.error("holds no key")
        }
        return key
    }

    /// `nil` without `admin.console.oidc.client.secret.file`.
    package func readSignOnSecret() throws(ConfigurationError) -> KeyPassword? {
        try readSignOnSecret(TextFile.read)
    }

    func readSignOnSecret(
        _ readFile: (String) throws(ConfigurationError) -> String
    ) throws(ConfigurationError) -> KeyPassword? {
        guard let path = signOn.secretFile else { return nil }
        let file = SecretFile(
            setting: "admin.console.oidc.client.secret.file",
            path: path,
            expected: "one line with the client's secret"
        )
        return KeyPassword(String(try file.onlyLine(readFile)).trimmed)
    }

    /// The errors in the secret files.
    func secretFileErrors(_ readFile: (String) throws(ConfigurationError) -> String) -> [String] {
        var errors: [String] = []
        do { _ = try readBootstrapUser(readFile) } catch { errors += error.errors }
        do { _ = try readEncryptionKey(readFile) } catch { errors += error.errors }
        do { _ = try readSignOnSecret(readFile) } catch { errors += error.errors }
        do { _ = try firstUsers() } catch { errors += error.errors }
        return errors
    }
}

private struct SecretFile {
    let setting: String
    let path: String
    let expected: String

    /// The one line that is not blank, with any line ending or none.
    func onlyLine(
        _ readFile: (String) throws(ConfigurationError) -> String
    ) throws(ConfigurationError) -> Substring.UnicodeScalarView {
        let text: String
        do {
            text = try readFile(path)
        } catch {
            throw ConfigurationError("\(setting): \(error.message)")
        }
        let lines = text.unicodeScalars.split { $0 == "\n" || $0 == "\r" }
            .filter { !$0.allSatisfy(\.properties.isWhitespace) }
        guard lines.count == 1 else {
            throw error(lines.isEmpty ? "is empty" : "has \(lines.count) lines")
        }
        return lines[0]
    }

    func error(_ reason: String) -> ConfigurationError {
        ConfigurationError("\(setting): \(path) \(reason); expected \(expected)")
    }
}
