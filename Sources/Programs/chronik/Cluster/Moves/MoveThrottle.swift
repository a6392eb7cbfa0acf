import Bytes
import HTTP
import JSONParsing
import KafkaClient
import Platform

/// Sets Kafka's four throttle keys for the duration of some moves, and restores their earlier
/// values.
///
/// The earlier values are saved to a file before anything is changed, so the next run restores them
/// even after a kill. A key that someone else has changed since is left as it is.
struct MoveThrottle {
    private struct Change {
        let key: ConfigValues.Key
        let earlier: String?
        let applied: String
    }

    private static let maxFileBytes = 256 << 20

    private let configs: ConfigValues
    private let context: CommandContext
    /// `nil` for a user without a home directory.
    private let path: String?
    private var changes: [Change] = []

    /// Loads the changes that an interrupted run has saved.
    init(clusterID: String, _ client: ClusterClient, _ context: CommandContext) throws {
        configs = ConfigValues(client: client)
        self.context = context
        let home = context.environment["HOME"].map { $0 + "/.local/state" }
        // The id alone is not unique: it is `cluster.name`, whose default many clusters keep.
        let cluster = "\(clusterID)-\(client.bootstrap[0])".percentEncoded()
        path = (context.environment["XDG_STATE_HOME"] ?? home).map {
            "\($0)/chronik/throttle-\(cluster).json"
        }
        guard let path, context.platform.files.exists(path) else { return }
        let bytes = try context.platform.files.readAll(path, limit: Self.maxFileBytes)
        let saved = (try? JSONReader.parse(String(decoding: bytes.array, as: UTF8.self)[...]))?
            .arrayValue
        changes = saved?.compactMap(Self.change) ?? []
        guard changes.count == saved?.count else {
            throw CommandError(
                "\(path) does not hold the throttle of an earlier run",
                remedy: "delete it, and check the throttle keys with `chronik config`"
            )
        }
    }

    /// Whether the cluster may still have a throttle of this or an earlier run.
    var isSet: Bool { !changes.isEmpty }

    /// Limits what each node sends to new replicas of the topics, and what it receives for them.
    mutating func set(bytesPerSecond: Int, nodes: [Int32], topics: Set<String>) async throws {
        let keys = ["leader", "follower"].flatMap { side in
            let prefix = "\(side).replication.throttled"
            return nodes.map {
                ConfigValues.Key(resource: .broker, name: "\($0)", key: prefix + ".rate")
            }
                + topics.map { .init(resource: .topic, name: $0, key: prefix + ".replicas") }
        }
        // `*` is exact: only replicas that are not in sync are ever throttled.
        let value = { (key: ConfigValues.Key) in key.resource == .topic ? "*" : "\(bytesPerSecond)"
        }
        try await restore()
        let current = try await configs.read(keys)
        let pending = Set(changes.map(\.key))
        let reachable = keys.filter { current[$0] != .unreachable && !pending.contains($0) }
        changes += reachable.map {
            Change(key: $0, earlier: current[$0]?.ownText, applied: value($0))
        }
        save()
        try await write(reachable, value)
    }

    /// Restores the earlier values; the keys of a Kafka broker that is down stay in the file, for a
    /// later run.
    mutating func restore() async throws {
        guard isSet else { return }
        // On Chronik this waits until the responding broker has every change.
        _ = try await Reassignments(client: configs.client).running()
        let current = try await configs.read(changes.map(\.key))
        let earlier = changes.reduce(into: [ConfigValues.Key: String]()) { $0[$1.key] = $1.earlier }
        let ours = changes.filter { current[$0.key]?.ownText == $0.applied }
        try await write(ours.map(\.key)) { earlier[$0] }
        // Either the change was refused, as this one will be, or the broker has yet to replay it.
        let unchanged = changes.filter { current[$0.key].map(\.ownText) == .some($0.earlier) }
        try? await configs.write(unchanged.map(\.key)) { earlier[$0] }
        changes = changes.filter { current[$0.key] == .unreachable }
        guard changes.isEmpty else {
            context.output.warn(
                "broker \(abridged(changes.map(\.key.name).distinct)) is down and keeps its "
                    + "throttled rates; once it is up, `chronik cluster reassign --cancel` removes them"
            )
            return save()
        }
        if let path, context.platform.files.exists(path) { try context.platform.files.remove(path) }
    }

    /// Returns once the values are visible, so that no later read mistakes a removed throttle for
    /// the operator's.
    private func write(
        _ keys: [ConfigValues.Key],
        _ value: (ConfigValues.Key) -> String?
    ) async throws {
        try await configs.write(keys, value)
        guard !context.target.isChronik else { return }
        _ = try await context.readBack {
            try await configs.read(keys)
        } until: { values in
            values.allSatisfy { $1 == .unreachable || $1.ownText == value($0) }
        }
    }

    private func save() {
        let json = JSONValue.array(
            changes.map {
                .object([
                    "resource": .integer($0.key.resource.rawValue), "name": .string($0.key.name),
                    "key": .string($0.key.key), "earlier": .optional($0.earlier),
                    "applied": .string($0.applied),
                ])
            }
        )
        do {
            guard let path else { throw CommandError("HOME is not set") }
            try context.platform.files.createDirectory(FileSystem.parent(of: path))
            try context.platform.files.replaceAtomically(path, with: ByteSlice(json.text))
        } catch {
            context.output.note(
                "If this run is interrupted, no later one can remove its throttle: "
                    + "\(CommandError(error).message ?? "")."
            )
        }
    }

    private static func change(_ json: JSONValue) -> Change? {
        guard let type = json["resource"]?.integerValue.flatMap({ Int8(exactly: $0) }),
            let resource = ConfigValues.Key.Resource(rawValue: type),
            let name = json["name"]?.stringValue, let key = json["key"]?.stringValue,
            let applied = json["applied"]?.stringValue
        else { return nil }
        return Change(
            key: .init(resource: resource, name: name, key: key),
            earlier: json["earlier"]?.stringValue,
            applied: applied
        )
    }
}
