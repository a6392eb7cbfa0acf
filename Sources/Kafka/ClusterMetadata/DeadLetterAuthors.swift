import Security

/// Which of a share group's dead letters contain the key and value of the original record.
package enum DeadLetterCopies: Comparable, Sendable {
    case none, ofExpiredJobs, all

    init(_ configs: [String: String]) {
        let value = configs[GroupConfigurationKey.copiesDeadLetters.definition.name]
        self = value.map { $0 == "true" ? .all : .none } ?? .ofExpiredJobs
    }
}

/// A change of a group's configuration that sets its dead-letter topic, or copies more data there.
package struct DeadLetterChange: Sendable, Equatable {
    package let topic: String
    package let copies: DeadLetterCopies
    /// Also true if the topic is unchanged: setting it again is how another principal takes it
    /// over.
    package let namesTopic: Bool

    /// `nil` for any other change.
    package init?(
        _ changes: [(key: String, change: MetadataController.ConfigChange)],
        to old: [String: String]
    ) {
        let target = GroupConfigurationKey.deadLetterTopic.definition
        var new = old
        for key in [target, GroupConfigurationKey.copiesDeadLetters.definition] {
            switch changes.last(where: { $0.key == key.name })?.change {
            case .set(let text)?: new[key.name] = key.type.canonical(text)
            case .delete?: new[key.name] = nil
            case .append?, .subtract?, nil: break
            }
        }
        guard let topic = new[target.name], !topic.isEmpty else { return nil }
        self.topic = topic
        copies = DeadLetterCopies(new)
        namesTopic = changes.contains { $0.key == target.name }
        guard namesTopic || copies > DeadLetterCopies(old) else { return nil }
    }
}

/// The principals that made a group's ``DeadLetterChange``s; needs ``FeatureLevel/level4``.
///
/// They are stored as configuration records of the group, under keys that no client can set or see,
/// so snapshots and recovery points include them. A value is the host, a space and the principal.
/// From ``FeatureLevel/level6`` on, its groups may precede that: each after a line feed, and then a tab.
enum DeadLetterAuthors {
    private static let ofTopic = "errors.deadletterqueue.author.topic"
    /// The key for the principal that turned copies on after the topic was set.
    private static let ofCopies = "errors.deadletterqueue.author.copies"
    static let keys = [ofTopic, ofCopies]
    /// A longer value is not stored, since a snapshot of the metadata must fit in one batch.
    private static let maxValueBytes = 512
    /// The groups have limits of their own: for one author, and for all authors together.
    private static let maxGroupBytes = (each: 16 << 10, all: 1 << 20)

    /// The records that update the authors for `changes`, which result in `configs`.
    static func records(
        of group: String,
        after changes: [(key: String, change: MetadataController.ConfigChange)],
        leadingTo configs: [String: String],
        by origin: MetadataDraft.Origin,
        in image: MetadataImage
    ) -> [MetadataRecord] {
        guard image.featureLevel >= .level4 else { return [] }
        let old = image.entityConfigs.deadLetterAuthors[group] ?? [:]
        var new = old
        if let change = DeadLetterChange(changes, to: image.configs(of: .group(group))) {
            // A link has no principal, and the earlier authors have not agreed to its change.
            let author = value(for: origin, in: image)
            if change.namesTopic || author == nil { new = [:] }
            new[change.namesTopic ? ofTopic : ofCopies] = author
        } else if configs[GroupConfigurationKey.deadLetterTopic.definition.name, default: ""] == ""
        {
            new = [:]
        }
        return keys.filter { new[$0] != old[$0] }.map {
            .entityConfig(.group(group), key: $0, value: new[$0])
        }
    }

    /// `nil` unless all of it can be stored: an author without its groups would escape their denials.
    private static func value(for origin: MetadataDraft.Origin, in image: MetadataImage) -> String?
    {
        guard let host = origin.host, let principal = origin.principal else { return nil }
        let value = "\(host) \(principal)"
        guard value.utf8.count <= maxValueBytes else { return nil }
        guard !origin.groups.isEmpty else { return value }
        let groups = origin.groups.map { "\n" + $0.name }.joined()
        var total = groups.utf8.count
        image.entityConfigs.deadLetterAuthors.forEach { _, stored in
            for value in stored.values { total += split(value).groups.count }
        }
        let fits = groups.utf8.count <= maxGroupBytes.each && total <= maxGroupBytes.all
        return fits && image.featureLevel >= .level6 ? groups + "\t" + value : nil
    }

    private static func split(
        _ value: String
    ) -> (groups: Substring.UTF8View, rest: Substring.UTF8View) {
        let bytes = value[...].utf8
        guard bytes.first == UInt8(ascii: "\n") else { return (bytes.prefix(0), bytes) }
        let groups = bytes.prefix { $0 != UInt8(ascii: "\t") }
        return (groups, bytes[groups.endIndex...].dropFirst())
    }

    static func clients(in stored: [String: String]) -> [ClientIdentity]? {
        let clients = keys.compactMap { stored[$0] }.map(split).compactMap {
            groups,
            value -> ClientIdentity? in
            guard let space = value.firstIndex(of: UInt8(ascii: " ")),
                let principal = Principal(
                    String(decoding: value[space...].dropFirst(), as: UTF8.self)
                )
            else { return nil }
            return ClientIdentity(
                principal: principal,
                groups: groups.split(separator: UInt8(ascii: "\n")).map {
                    Principal(group: String(decoding: $0, as: UTF8.self))
                },
                host: String(decoding: value[..<space], as: UTF8.self),
                listener: ""
            )
        }
        return stored[ofTopic] != nil && clients.count == stored.count ? clients : nil
    }
}
