import Bytes
import KafkaProtocol
import KafkaWire

/// A link to another cluster, whose topics this one mirrors; it needs ``FeatureLevel/level3``.
package struct ClusterLink: Sendable, Equatable {
    /// The numbers are stored.
    package enum State: UInt8, CaseIterable, Sendable {
        case active = 1
        /// Nothing is fetched or followed until the link is resumed.
        case paused = 2
        /// Its last topic was promoted; nothing is followed unless it is resumed.
        case promoted = 3
    }

    /// What follows beside records, partitions and positions; the numbers are stored.
    package enum Extra: UInt8, CaseIterable, Sendable, BinaryCodable {
        case acls = 1
        /// And client metrics subscriptions.
        case quotas = 2
        /// Needs ``FeatureLevel/level4``, so no link has it merely by an upgrade.
        case users = 3
    }

    package static let maxCount = 16
    package static let maxNameBytes = 64
    package static let maxAddresses = 32

    /// Made by the node that asks; a retry has the same.
    package let id: KafkaUUID
    package let name: String
    /// Every connection to the source must find this cluster.
    package let sourceClusterID: String
    package var bootstrap: [BrokerEndpoint]
    /// The name of a file in each node's directory of link credentials; never a secret.
    package var credentials: String?
    package var topics = NameFilter()
    package var groups = NameFilter()
    package var extras: Set<Extra> = [.acls, .quotas]
    /// For all nodes together; `nil` for no limit.
    package var bytesPerSecond: Int64?
    /// An empty partition begins at the first record of this time, in milliseconds since 1970, or
    /// else at the source's end; `nil` for the source's log start.
    package var startTime: Int64?
    package var state = State.active
    /// The `retention.ms` of new mirrors if the source describes no configurations; since level 4.
    package var retention: Int64?

    package init(id: KafkaUUID, name: String, sourceClusterID: String, bootstrap: [BrokerEndpoint])
    {
        self.id = id
        self.name = name
        self.sourceClusterID = sourceClusterID
        self.bootstrap = bootstrap
    }

    /// Checks the name of a link or a credentials file, which can then be neither a path nor hidden.
    package static func checkName(_ name: String, of subject: String) throws(MetadataError) {
        let isPlain = (try? TopicName.check(name)) != nil
        guard isPlain, name.utf8.count <= maxNameBytes, name.first != ".", name.first != "-" else {
            throw .init(
                .invalidRequest,
                "the name of \(subject) is 1 to \(maxNameBytes) of the characters a-z A-Z 0-9 . _ -,"
                    + " and begins with neither '.' nor '-'"
            )
        }
    }

    package func validate() throws(MetadataError) {
        try Self.checkName(name, of: "a link")
        if let credentials { try Self.checkName(credentials, of: "a credentials file") }
        guard (1...Self.maxAddresses).contains(bootstrap.count),
            bootstrap.allSatisfy({ (1...255).contains($0.host.utf8.count) && $0.port != 0 })
        else {
            throw .init(
                .invalidRequest,
                "a link has 1 to \(Self.maxAddresses) bootstrap addresses, each as HOST:PORT"
            )
        }
        guard (1...255).contains(sourceClusterID.utf8.count) else {
            throw .init(.invalidRequest, "the source must have a cluster id of 1 to 255 bytes")
        }
        guard bytesPerSecond ?? 1 > 0, startTime ?? 0 >= 0 else {
            throw .init(.invalidRequest, "a link's rate is above 0, and its start time at least 0")
        }
        guard retention ?? -1 >= -1 else {
            throw .init(.invalidRequest, "a link's retention is at least 0, or -1 for no limit")
        }
        try topics.validate()
        try groups.validate()
    }
}

/// Selects names by patterns in which `*` stands for any run of characters.
package struct NameFilter: Sendable, Equatable {
    package static let maxPatterns = 256
    package static let maxPatternBytes = 255

    package var include: [String]
    /// Wins over ``include``.
    package var exclude: [String]

    package init(include: [String] = ["*"], exclude: [String] = []) {
        self.include = include
        self.exclude = exclude
    }

    package func matches(_ name: String) -> Bool {
        let name = Array(name.utf8)
        return include.contains { Self.matches(name, Array($0.utf8)) }
            && !exclude.contains { Self.matches(name, Array($0.utf8)) }
    }

    /// Only the last `*` is ever retried, so the work is at most the product of the lengths.
    private static func matches(_ name: [UInt8], _ pattern: [UInt8]) -> Bool {
        let star = UInt8(ascii: "*")
        var (inName, inPattern) = (0, 0)
        var retry: (name: Int, pattern: Int)?
        while inName < name.count {
            if inPattern < pattern.count, pattern[inPattern] == star {
                inPattern += 1
                retry = (inName, inPattern)
            } else if inPattern < pattern.count, pattern[inPattern] == name[inName] {
                (inName, inPattern) = (inName + 1, inPattern + 1)
            } else if let last = retry {
                (inName, inPattern) = (last.name + 1, last.pattern)
                retry = (inName, inPattern)
            } else {
                return false
            }
        }
        return pattern[inPattern...].allSatisfy { $0 == star }
    }

    package func validate() throws(MetadataError) {
        let all = include + exclude
        guard all.count <= Self.maxPatterns,
            all.allSatisfy({ (1...Self.maxPatternBytes).contains($0.utf8.count) })
        else {
            throw .init(
                .invalidRequest,
                "a filter has at most \(Self.maxPatterns) patterns of 1 to \(Self.maxPatternBytes)"
                    + " bytes; use * for many names"
            )
        }
    }
}
