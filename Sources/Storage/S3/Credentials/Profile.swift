import Platform

/// A profile's name, and the two files of AWS's tools that may have it.
struct ProfileLocation: Sendable, Equatable {
    var name: String
    let credentialsFile: String?
    let configFile: String?
}

/// The values of one profile; those of the credentials file win over the config file's.
struct Profile {
    /// Ways to get credentials that are not implemented.
    ///
    /// Using the profile's keys instead would act under another identity than AWS's tools do.
    private static let unsupportedKeys = ["credential_process", "sso_session", "sso_start_url"]
    /// The keys that say who assumes `role_arn`.
    private static let callerKeys = [
        "source_profile", "credential_source", "web_identity_token_file",
    ]

    /// A nested value has the key `parent.child`.
    private var values: [String: String] = [:]
    /// The section of the config file that `services` names, if there is one.
    private(set) var services: [String: String]?

    /// `nil` if neither file has it; `read` returns `nil` for a file that cannot be read.
    init?(_ location: ProfileLocation, read: (String) -> String?) {
        let name = location.name
        let configSections = name == "default" ? [name, "profile default"] : ["profile \(name)"]
        let sections = [(location.configFile, configSections), (location.credentialsFile, [name])]
            .compactMap { path, names in path.flatMap(read).flatMap { Self.section(names, in: $0) }
            }
        guard !sections.isEmpty else { return nil }
        for section in sections { values.merge(section) { $1 } }
        if let name = self["services"], let text = location.configFile.flatMap(read) {
            services = Self.section(["services \(name)"], in: text)?.filter { !$0.value.isEmpty }
        }
    }

    subscript(key: String) -> String? { values[key].flatMap { $0.isEmpty ? nil : $0 } }

    var unsupportedKey: String? {
        let assumesRole = (self["source_profile"] ?? self["credential_source"]) != nil
        return (Self.unsupportedKeys + (assumesRole ? ["mfa_serial"] : [])).first {
            self[$0] != nil
        }
    }

    var callers: [String] { Self.callerKeys.filter { self[$0] != nil } }

    /// False for a profile that has only other values, such as a region.
    var namesCredentials: Bool {
        let own = ["role_arn", "aws_access_key_id", "aws_secret_access_key"]
        return (own + Self.callerKeys + Self.unsupportedKeys).contains { self[$0] != nil }
    }

    var credentials: Credentials? {
        Credentials(
            id: self["aws_access_key_id"],
            secret: self["aws_secret_access_key"],
            token: self["aws_session_token"] ?? self["aws_security_token"]
        )
    }

    private static func section(_ names: [String], in text: String) -> [String: String]? {
        var found: [String: String]?
        var isInside = false
        var parent: (key: String, indent: Int)?
        for rawLine in text.trimmingPrefix("\u{feff}").split(whereSeparator: \.isNewline) {
            let (line, indent) = (rawLine.trimmed, rawLine.prefix(while: \.isWhitespace).count)
            guard let first = line.first, first != "#", first != ";" else { continue }
            // Lines that are indented below a key are its nested values.
            let outer = parent.flatMap { indent > $0.indent ? $0.key + "." : nil }
            if first == "[" && outer == nil {
                let words = line.dropFirst().prefix { $0 != "]" }.filter { $0 != "\"" }
                isInside = names.contains(
                    words.split(whereSeparator: \.isWhitespace).joined(separator: " ")
                )
                if isInside { found = found ?? [:] }
                parent = nil
            } else if let separator = line.firstIndex(where: { $0 == "=" || $0 == ":" }) {
                let key = line[..<separator].trimmed.lowercased()
                if outer == nil { parent = (key, indent) }
                guard isInside else { continue }
                found?[(outer ?? "") + key] = line[separator...].dropFirst().trimmed
            }
        }
        return found
    }
}
