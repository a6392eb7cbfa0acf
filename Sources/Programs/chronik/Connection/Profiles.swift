import Configuration
import Platform

/// The profiles file: a TOML table of ``ConnectionKey``s for each cluster.
struct Profiles {
    let path: String
    private var tables: [String: [ConnectionKey: String]] = [:]

    /// Reads `$XDG_CONFIG_HOME/chronik/profiles.toml`, which need not exist.
    init(environment: [String: String], files: FileSystem) throws(CommandError) {
        // The XDG specification says to ignore a relative path.
        let folder = environment["XDG_CONFIG_HOME"].flatMap { $0.hasPrefix("/") ? $0 : nil }
        let path = (folder ?? (environment["HOME"] ?? "") + "/.config") + "/chronik/profiles.toml"
        let text: String
        do {
            text = files.exists(path) ? try TextFile.read(path) : ""
        } catch {
            throw CommandError("cannot read the profiles: \(error)")
        }
        try self.init(text, path: path)
    }

    init(_ text: String, path: String) throws(CommandError) {
        self.path = path
        let entries: [ConfigurationFile.Entry]
        do {
            entries = try TOMLFile.entries(of: text, path: path)
        } catch {
            throw .usage("\(error)")
        }
        for entry in entries {
            let location = "\(path):\(entry.line)"
            guard let dot = entry.key.lastIndex(of: ".") else {
                throw .usage(
                    "\(location): \(entry.key) is outside a profile",
                    remedy: "put it below a line such as [default]"
                )
            }
            let profile = String(entry.key[..<dot])
            let written = String(entry.key[dot...].dropFirst())
            // An array's elements arrive as brokers[0], brokers[1].
            let name = written.hasPrefix("brokers[") ? "brokers" : written
            guard let key = ConnectionKey(rawValue: name) else {
                let names = ConnectionKey.allCases.map(\.rawValue)
                let suggestion = Spelling.suggestion(for: name, among: names)
                throw .usage("\(location): unknown key \(name)\(suggestion)")
            }
            let earlier = tables[profile]?[key].map { $0 + "," } ?? ""
            tables[profile, default: [:]][key] = earlier + entry.value
        }
    }

    var names: [String] { tables.keys.sorted() }

    subscript(name: String) -> [ConnectionKey: String]? { tables[name] }
}
