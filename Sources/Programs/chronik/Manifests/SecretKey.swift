import Arguments
import Bytes
import Configuration
import Platform

/// Where a user's password is: a key of a secret, as Kubernetes names it.
struct SecretKey: Hashable {
    static let folder = Option(
        "--secrets",
        .path("FOLDER"),
        "Holds new users' passwords, each in the file SECRET/KEY."
    )

    private let name: String
    private let key: String
    private let variable: String

    /// Without a reference, it is the secret that Strimzi would generate for the user.
    init(_ password: ManifestField, of user: String) throws(CommandError) {
        let reference = password["valueFrom"]["secretKeyRef"]
        let isReference = reference.exists && (try? password.members().count) == 1
        guard isReference || !password.exists else {
            throw password.error(
                "takes only valueFrom.secretKeyRef, with a name and a key",
                "keep the password itself out of this file; see `chronik apply --help`"
            )
        }
        name = reference.exists ? try reference["name"].text() : user
        key = reference.exists ? try reference["key"].text() : "password"
        let letters = "\(name)_\(key)".uppercased().map {
            $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_"
        }
        // A node refuses to start with an unknown variable that begins with CHRONIK_.
        variable = "APPLY_SECRET_" + String(letters)
    }

    /// From the first source that has it: a variable, a file, or a Secret among the documents.
    func read(
        for user: Manifest,
        in files: ManifestSet,
        _ context: CommandContext
    ) throws(CommandError) -> [UInt8] {
        let field = user.document["spec"]["authentication"]
        guard let (source, bytes) = try find(field, in: files, context) else {
            throw field.error(
                "needs a password for the new \(user.name)",
                "set \(variable), or put it into the file \(name)/\(key) of a --secrets folder"
            )
        }
        do {
            return try NewPassword.line(bytes)
        } catch {
            throw field.error("cannot use \(source)", error.message ?? "correct it")
        }
    }

    private func find(
        _ field: ManifestField,
        in files: ManifestSet,
        _ context: CommandContext
    ) throws(CommandError) -> (source: String, bytes: [UInt8])? {
        if let text = context.environment[variable] {
            // Otherwise the users a-b and a.b would get one password.
            let keys = files.all.values.lazy.compactMap(\.password)
            guard !keys.contains(where: { $0.variable == variable && $0 != self }) else {
                throw field.error("shares \(variable) with another secret", "use --secrets instead")
            }
            return (variable, Array(text.utf8))
        }
        // A document must not reach other files of the machine that applies it.
        let isInside = [name, key].allSatisfy {
            $0 != ".." && !$0.utf8.contains(where: "/\0".utf8.contains)
        }
        if isInside, let path = context.arguments[Self.folder].map({ "\($0)/\(name)/\(key)" }),
            context.platform.files.exists(path)
        {
            do {
                return (path, Array(try TextFile.read(path).utf8))
            } catch {
                throw CommandError(error)
            }
        }
        guard let secrets = files.secrets[name], let secret = secrets.first else { return nil }
        guard secrets.count == 1 else {
            throw secrets[1].error("repeats the Secret of \(secret.place)", "keep one of them")
        }
        let (plain, encoded) = (secret["stringData"][key], secret["data"][key])
        if plain.exists { return (plain.place, Array(try plain.text().utf8)) }
        guard encoded.exists else { return nil }
        guard let bytes = Base64.standard.decode(try encoded.text().utf8.filter { $0 > 0x20 })
        else {
            throw encoded.error("is not Base64", "encode it, or put it under stringData")
        }
        return (encoded.place, bytes)
    }
}
