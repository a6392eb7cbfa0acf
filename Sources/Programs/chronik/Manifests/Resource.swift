import Arguments
import ClusterMetadata
import KafkaWire
import Patterns
import Security

/// Something that one document describes.
struct ResourceName: Hashable, Comparable, CustomStringConvertible {
    enum Kind: String, CaseIterable {
        case topic, queue, user, group

        /// The document's `kind`.
        var title: String {
            switch self {
            case .topic: "KafkaTopic"
            case .queue: "Queue"
            case .user: "KafkaUser"
            case .group: "UserGroup"
            }
        }

        /// The first is the one that `export` writes.
        var apiVersions: [String] {
            switch self {
            case .topic, .user:
                ["v1", "v1beta2", "v1beta1", "v1alpha1"].map { "kafka.strimzi.io/" + $0 }
            case .queue, .group: ["chronik/v1"]
            }
        }
    }

    let kind: Kind
    /// As on the wire; for a user, the name of its principal.
    let name: String

    var description: String { "\(kind) \(name.wireText)" }

    var principal: Principal? {
        switch kind {
        case .user: Principal(user: name)
        case .group: Principal("Group:" + name)
        case .topic, .queue: nil
        }
    }

    static func < (a: Self, b: Self) -> Bool {
        (a.kind.rawValue, a.name) < (b.kind.rawValue, b.name)
    }
}

extension ResourceName {
    /// `nil` for a principal that no document can name.
    init?(_ principal: Principal) {
        guard let kind: Kind = ["User": .user, "Group": .group][principal.type],
            !principal.name.isEmpty, principal.name.isValidUTF8OnWire
        else { return nil }
        self.init(kind: kind, name: principal.name)
    }
}

/// A resource as its document or the cluster has it; each kind uses some of the fields.
struct ResourceState {
    /// In a document, `nil` leaves the number to the cluster.
    var partitions: Int32?
    var replicas: Int16?
    /// Without inherited values.
    var config: [String: String] = [:]
    var acls: Set<AclBinding> = []
    var quotas: [QuotaKey: Double] = [:]
    var hasPassword = false
}

/// The resources of one kind whose names match a pattern.
struct ResourcePattern: Sendable {
    static let value = ValueKind<Self>(
        "KIND=REGEX",
        expected:
            "topic=, queue=, user= or group=, and a pattern in RE2's syntax, as in topic=shop-.*"
    ) { text in
        guard let pair = ValueKind.pair.parse(text),
            let kind = ResourceName.Kind(rawValue: pair.key), let pattern = try? Pattern(pair.value)
        else { return nil }
        return Self(kind: kind, pattern: pattern)
    }

    let kind: ResourceName.Kind
    /// `nil` matches every name.
    let pattern: Pattern?

    /// As in `topic delete`, the topics of registries and other tools must be asked for.
    func matches(_ resource: ResourceName) -> Bool {
        guard resource.kind == kind else { return false }
        guard let pattern else { return true }
        let isSpared = kind == .topic && resource.name.hasPrefix("_")
        return pattern.matchesWhole(resource.name.wireText)
            && (!isSpared || pattern.text.hasPrefix("_") || pattern.text.hasPrefix("^_"))
    }
}
