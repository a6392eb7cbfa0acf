/// A configuration file as dotted keys with their values, in the order of the text.
package struct ConfigurationFile {
    package struct Entry: Equatable {
        package let key: String
        package var value: String
        package let line: Int
    }

    /// The limit on the parts of a dotted key, and on the nesting of arrays and inline tables.
    static let maxDepth = 16
    static let maxKeyBytes = 256
    static let maxEntries = 4096

    let path: String
    let entries: [Entry]

    init(_ text: String, path: String) throws(ConfigurationError) {
        self.path = path
        if !Self.isProperties(path) {
            entries = try TOMLFile.entries(of: text, path: path)
        } else if let toml = try? TOMLFile.entries(of: text, path: path),
            toml.allSatisfy({ ServerSettings.named($0.key) != nil || $0.key.hasPrefix("nodes[") })
        {
            // Release 0.1.0 read every file as TOML, whatever its name.
            entries = toml
        } else {
            entries = try PropertiesFile.entries(of: text, path: path)
        }
    }

    /// Whether a path names a properties file, including names like `server.properties.template`.
    static func isProperties(_ path: String) -> Bool {
        let parts = path.split(separator: "/").last?.lowercased().split(separator: ".") ?? []
        return parts.contains("properties") && parts.last != "toml"
    }

    static func keyTooLong(_ path: String, line: Int) -> ConfigurationError {
        ConfigurationError("\(path):\(line): a key is longer than \(maxKeyBytes) bytes")
    }

    static func tooManyEntries(_ path: String) -> ConfigurationError {
        ConfigurationError("\(path): more than \(maxEntries) values")
    }
}
