import Platform

extension ServerConfiguration {
    /// The admin server's token; `nil` when there is none.
    ///
    /// It is the first line of its file, so that `openssl rand -hex 32 > FILE` makes one.
    package func readAdminToken() throws(ConfigurationError) -> String? {
        try readAdminToken { (path) throws(ConfigurationError) in try TextFile.read(path) }
    }

    func readAdminToken(
        _ readFile: (String) throws(ConfigurationError) -> String
    ) throws(ConfigurationError) -> String? {
        guard let adminTokenFile else { return nil }
        let text: String
        do {
            text = try readFile(adminTokenFile)
        } catch {
            throw ConfigurationError("admin.token.file: \(error.message)")
        }
        // Split as bytes, because "\r\n" is one character of a Swift string.
        let token = text.utf8.prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
        guard (16...1024).contains(token.count), token.allSatisfy({ $0 > 0x20 && $0 < 0x7f })
        else {
            // The line itself is a secret, and is not shown.
            throw ConfigurationError(
                "admin.token.file: the first line of \(adminTokenFile) is not a token; expected 16 to "
                    + "1024 printable ASCII characters without spaces"
            )
        }
        return String(Substring(token))
    }
}
