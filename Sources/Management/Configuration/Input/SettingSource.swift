import Platform

/// A value for a setting, as it was written.
struct Assignment {
    let setting: Setting
    /// The key, variable or option that was used.
    let name: String
    var value: String
    let origin: ValueOrigin

    /// The name with its origin, for the start of a message.
    var subject: String { if case .file = origin { "\(origin): \(name)" } else { name } }
}

/// The values from one source: the file, the `KAFKA_*` or `CHRONIK_*` variables, or the command
/// line.
struct SettingSource {
    /// Kafka's sources may hold keys that are not settings here; in ours those are errors.
    enum Dialect { case chronik, kafka }

    let dialect: Dialect
    private(set) var assignments: [Assignment] = []
    var kafkaOnlyKeys: [KafkaOnlyKey] = []
    /// Kafka's keys that the assignments were derived from, and that are therefore not ignored.
    var usedKeys: [String] = []
    var nodes = NodeEntries()
    var errors: [String] = []
    var warnings: [String] = []

    init(dialect: Dialect) { self.dialect = dialect }

    /// The last of repeated options wins, but the values of a list setting add up.
    init(options: [Assignment]) {
        dialect = .chronik
        for var option in options {
            if option.setting.form == .list, let before = assignment(for: option.setting.key) {
                let items = before.value.unquoted.listItems
                let more = option.value.unquoted.listItems.filter { !items.contains($0) }
                option.value = (items + more).joined(separator: ",")
                assignments.removeAll { $0.setting.key == option.setting.key }
            }
            assignments.append(option)
        }
    }

    init(file: ConfigurationFile) {
        dialect = ConfigurationFile.isProperties(file.path) ? .kafka : .chronik
        for entry in joiningArrays(file) {
            if nodes.take(entry, path: file.path) { continue }
            let origin = ValueOrigin.file(file.path, line: entry.line)
            if let setting = ServerSettings.named(entry.key) {
                // Kafka's templates leave optional values empty.
                if dialect == .kafka, entry.value.trimmed.isEmpty,
                    setting.defaultText == nil || setting.isPerListener
                {
                    continue
                }
                add(
                    Assignment(
                        setting: setting,
                        name: entry.key,
                        value: entry.value,
                        origin: origin
                    )
                )
            } else if dialect == .kafka {
                kafkaOnlyKeys.append(
                    KafkaOnlyKey(
                        key: entry.key,
                        name: entry.key,
                        value: entry.value,
                        origin: origin
                    )
                )
            } else {
                let near = Spelling.suggestion(for: entry.key, among: ServerSettings.names)
                errors.append("\(origin): unknown setting \(entry.key)\(near)")
            }
        }
        errors += nodes.errors
    }

    /// The effective assignment of a key.
    func assignment(for key: String) -> Assignment? { assignments.last { $0.setting.key == key } }

    /// Adds a value by its setting's key or alias.
    mutating func add(_ key: String, _ value: String, name: String, origin: ValueOrigin) {
        guard let setting = ServerSettings.named(key) else {
            errors.append("\(origin): unknown setting \(key)")
            return
        }
        add(Assignment(setting: setting, name: name, value: value, origin: origin))
    }

    mutating func add(_ key: String, _ value: String, variable: String) {
        add(key, value, name: variable, origin: .environment(variable))
    }

    /// Adds an assignment, and resolves a conflict if the setting is already given under any name.
    mutating func add(_ new: Assignment) {
        if dialect == .kafka, KafkaValues.isUnset(new.value, for: new.setting.key) { return }
        guard let index = assignments.firstIndex(where: { $0.setting.key == new.setting.key })
        else {
            assignments.append(new)
            return
        }
        let old = assignments[index]
        guard old.value.unquoted != new.value.unquoted else { return }
        let place =
            if case .file(_, let line) = old.origin { "in line \(line)" } else { "by \(old.name)" }
        // Kafka takes the last of repeated keys, prefers log.dirs to log.dir, and refuses two ids.
        guard dialect == .kafka, old.name == new.name || new.setting.key != "node.id" else {
            errors.append("\(new.subject) was already set \(place)")
            return
        }
        let keepsOld =
            old.name.lowercased().hasSuffix("dirs") && new.name.lowercased().hasSuffix("dir")
        if !keepsOld { assignments[index] = new }
        warnings.append(
            "\(new.subject) was already set \(place); \(assignments[index].quotedValue) is used"
        )
    }

    /// Makes `peers[0]` and `peers[1]` one value with commas between.
    private mutating func joiningArrays(_ file: ConfigurationFile) -> [ConfigurationFile.Entry] {
        var joined: [ConfigurationFile.Entry] = []
        for entry in file.entries {
            let key = String(entry.key.prefix { $0 != "[" })
            guard let setting = ServerSettings.named(key), entry.key.hasSuffix("]"),
                let index = Int(entry.key.dropFirst(key.count + 1).dropLast())
            else {
                joined.append(entry)
                continue
            }
            if index == 0 || joined.last?.key != key {
                joined.append(.init(key: key, value: entry.value, line: entry.line))
            } else if setting.form == .list || setting.form == .listeners {
                joined[joined.count - 1].value += "," + entry.value
            } else if index == 1 {
                let expected =
                    setting.key == "data.dir"
                    ? ConfigurationLayers.oneDirectory : "expected one value"
                errors.append("\(file.path):\(entry.line): \(key) is an array; \(expected)")
            }
        }
        return joined
    }
}
