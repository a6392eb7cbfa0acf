import JSONParsing

/// The parts of the log that cannot be served in full, for the node's health report.
struct RegistryWarnings {
    enum Reason {
        case malformed(offset: Int64)
        /// See ``RecordSequence/Verdict/unknown``.
        case misplaced(offset: Int64)
        case lost(offset: Int64)
        case association

        fileprivate var text: String {
            switch self {
            case .malformed(let offset): "the record at offset \(offset) is malformed"
            case .misplaced(let offset):
                "the record at offset \(offset) is ignored, since its seq is another offset"
            case .lost(let offset):
                "the record at offset \(offset) is ignored, since it lost a race in Redpanda's "
                    + "registry; import it if release 0.3.0 gave its id to a client"
            case .association: "its association with a topic is not served"
            }
        }
    }

    private static let maxSkipped = 10_000
    private static let maxKeyBytes = 1_024
    private static let maxNamed = 10

    /// The number of records that were ever skipped.
    private(set) var skippedCount = 0
    /// The last skipped record of each key, until a valid record of that key follows.
    private var skipped: [RegistryKey: [[UInt8]: String]] = [:]
    private var keys: [[UInt8]: RegistryKey] = [:]
    private var flawed: [SubjectVersion: String] = [:]
    private var flawedConfigs: [String?: String] = [:]

    mutating func countSkipped() { skippedCount += 1 }

    mutating func skip(_ bytes: [UInt8], _ key: RegistryKey, id: Int32?, _ reason: Reason) {
        countSkipped()
        guard keys.count < Self.maxSkipped else { return }
        let (spelling, key) = (Self.spelling(bytes), bytes.count > Self.maxKeyBytes ? .other : key)
        forget(spelling)
        let name =
            if case .schema(let subjectVersion) = key {
                Self.name(subjectVersion, id: id)
            } else {
                key.subject.map(Self.name) ?? "no subject"
            }
        keys[spelling] = key
        skipped[key, default: [:]][spelling] = "\(name): \(reason.text)"
    }

    mutating func forget(_ bytes: [UInt8]) {
        guard !keys.isEmpty, case let spelling = Self.spelling(bytes),
            let key = keys.removeValue(forKey: spelling)
        else { return }
        skipped[key]?[spelling] = nil
        if skipped[key]?.isEmpty == true { skipped[key] = nil }
    }

    mutating func forget(_ key: RegistryKey) {
        for spelling in (skipped.removeValue(forKey: key) ?? [:]).keys { keys[spelling] = nil }
    }

    mutating func check(_ version: StoredVersion) {
        flawed[version.subjectVersion] = version.content.annotationError
    }

    mutating func check(config: ExactJSON?, of subject: String?) {
        flawedConfigs[subject] = config.flatMap(RegistryConfig.validationError).map {
            "the config of \(subject.map(Self.name) ?? "the registry"): \(Self.printable($0, 200))"
        }
    }

    mutating func forgetVersion(_ subjectVersion: SubjectVersion) { flawed[subjectVersion] = nil }

    /// The number of warnings and the first few; `faults` has the errors from parsing the versions.
    func summary(
        of state: RegistryState,
        faults: [SubjectVersion: String]
    ) -> (count: Int, named: [String]) {
        var versions = flawed.merging(faults) { $1 }
        for subjectVersion in state.conflicts.flatMap({ state.holders[$0] ?? [] }) {
            versions[subjectVersion] = "the log gives its id more than one schema"
        }
        for (alias, target) in state.aliases {
            for version in (state.subjects[alias] ?? [:]).values {
                guard let referrers = state.referrers[version.subjectVersion] else { continue }
                let followed = state[
                    SubjectVersion(subject: target, version: version.subjectVersion.version)
                ]
                if let followed, state.areSame(followed, version) { continue }
                for subjectVersion in referrers {
                    versions[subjectVersion] =
                        "it refers to an alias, which clients follow to another schema or to none"
                }
            }
        }
        let ignored = state.ignored.all.map {
            let reason: Reason =
                $0.isLost ? .lost(offset: $0.offset) : .misplaced(offset: $0.offset)
            return "\(Self.name($0.version.subjectVersion, id: $0.version.id)): \(reason.text)"
        }
        let named = versions.keys.sorted().prefix(Self.maxNamed).map {
            "\(Self.name($0, id: state[$0]?.id)): \(Self.printable(versions[$0] ?? "", 400))"
        }
        let records = (skipped.values.flatMap(\.values) + flawedConfigs.values).sorted()
        // Versions that are not served at all come first, so that no warning hides them.
        let first = (ignored.sorted() + named + records).prefix(Self.maxNamed)
        return (ignored.count + versions.count + records.count, Array(first))
    }

    private static func spelling(_ bytes: [UInt8]) -> [UInt8] { Array(bytes.prefix(maxKeyBytes)) }

    private static func name(_ subject: String) -> String { "subject '\(printable(subject, 255))'" }

    private static func name(_ subjectVersion: SubjectVersion, id: Int32?) -> String {
        "\(name(subjectVersion.subject)), version \(subjectVersion.version)"
            + (id.map { ", id \($0)" } ?? "")
    }

    /// The text goes to terminals and logs.
    private static func printable(_ text: String, _ length: Int) -> String {
        let scalars = text.unicodeScalars.prefix(length)
        return String(
            scalars.map { $0.properties.generalCategory == .control ? " " : Character($0) }
        )
    }
}
