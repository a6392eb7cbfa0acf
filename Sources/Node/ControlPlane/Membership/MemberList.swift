import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform

/// The nodes of a cluster and those it has removed, as of some committed metadata.
///
/// Nodes pass it on outside Raft, so that one with old metadata finds those that have the new.
package struct MemberList: Sendable, Equatable {
    package struct Member: Sendable, Equatable {
        package let id: NodeID
        package let raft: SocketAddress
        /// Zero once an operator has given the directory up.
        package let directoryID: KafkaUUID
    }

    /// Of two lists, the one with the higher version is the later; 0 if nothing is known.
    package var version: BrokerEpoch = 0
    package var members: [Member] = []
    package var removed: [RemovedNode] = []

    package init() {}

    /// Empty below feature level 2, where only the configuration names nodes.
    package init(_ image: MetadataImage) {
        guard image.featureLevel >= .level2 else { return }
        version = image.registry.nextBrokerEpoch
        members = image.brokers.map { broker in
            let own = broker.registration
            return Member(
                id: own.id,
                raft: SocketAddress(host: own.raft.host, port: own.raft.port),
                directoryID: broker.mayBeReplaced ? .zero : own.directoryID
            )
        }
        removed = image.registry.removedNodes
    }

    func member(_ id: NodeID) -> Member? { members.first { $0.id == id } }

    package func hasRemoved(_ directoryID: KafkaUUID) -> Bool {
        removed.contains { $0.directoryID == directoryID }
    }

    /// The data directories that it names; their ids are random, so they identify the cluster.
    var directories: Set<KafkaUUID> {
        Set(members.map(\.directoryID) + removed.map(\.directoryID)).subtracting([.zero])
    }

    /// Whether the two are of different clusters, which may have the same name.
    func isForeign(to other: MemberList) -> Bool {
        let (own, others) = (directories, other.directories)
        return !own.isEmpty && !others.isEmpty && own.isDisjoint(with: others)
    }
}

extension MemberList: BinaryCodable {
    package static let layout = Layout.constant(Self()).then(\.version).then(\.members).then(
        \.removed
    )
}

extension MemberList.Member: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        fields: Field(\.id, as: Int32.layout.nonNegative.typed(as: NodeID.self)),
        Field(\.raft, as: Layout(SocketAddress.init(host:port:), \.host, \.port)),
        Field(\.directoryID)
    )
}

/// The request that a node sends to a peer that it is not linked with.
package struct MemberRequest: Sendable, Equatable, BinaryCodable {
    var clusterID: String?
    /// The directory id is zero before the caller has a directory; the request is then only a
    /// query.
    var caller: MemberList.Member
    /// Whether it was started with `join`.
    var isJoining: Bool
    var list: MemberList

    package static let layout = Layout(Self.init, \.clusterID, \.caller, \.isJoining, \.list)
        .version(0)
        .ignoringTrailingBytes
}

package enum MemberResponse: Sendable, Equatable, BinaryCodable {
    case cluster(ClusterDescription)
    /// Asking again may help.
    case unavailable(String)
    case refused(String)
    /// The caller's data directory was removed from the cluster.
    case removed
    /// The caller has another `cluster.name`, so the response says nothing about its own cluster.
    case otherName(String)

    package static let layout = Layout<Self>(cases: [
        Case(0, Self.cluster) { if case .cluster(let cluster) = $0 { cluster } else { nil } },
        Case(1, Self.unavailable) { if case .unavailable(let reason) = $0 { reason } else { nil } },
        Case(2, Self.refused) { if case .refused(let reason) = $0 { reason } else { nil } },
        Case(3, .removed),
        Case(4, Self.otherName) { if case .otherName(let reason) = $0 { reason } else { nil } },
    ]).ignoringTrailingBytes
}

/// The information that a joining node needs; also the content of the file `members`.
///
/// The file begins with a CRC-32C.
package struct ClusterDescription: Sendable, Equatable, BinaryCodable {
    package static let fileName = DirectoryLayout.membersName

    package var clusterID: String
    package var defaultReplicationFactor: Int16
    package var list: MemberList

    package init(clusterID: String, defaultReplicationFactor: Int16, list: MemberList) {
        self.clusterID = clusterID
        self.defaultReplicationFactor = defaultReplicationFactor
        self.list = list
    }

    package static let layout = Layout(
        Self.init(clusterID:defaultReplicationFactor:list:),
        \.clusterID,
        \.defaultReplicationFactor,
        \.list
    )
    .require(\.isValid) { .invalidLength(Int64($0.clusterID.utf8.count)) }

    /// The cluster id goes into handshakes and into a line of `meta.properties`.
    private var isValid: Bool {
        (1...255).contains(clusterID.utf8.count) && !clusterID.utf8.contains { $0 < 32 }
            && defaultReplicationFactor > 0
    }

    /// `nil` if the file is missing or damaged: the metadata and the other nodes know the same.
    package static func read(in directory: String, _ files: FileSystem) -> Self? {
        guard let bytes = try? files.readAll(directory + "/" + fileName, limit: 1 << 20) else {
            return nil
        }
        var reader = ByteReader(bytes)
        guard let stored: UInt32 = try? reader.read(),
            stored == bytes.dropFirst(4).withUnsafeBytes({ CRC32C.checksum($0) })
        else { return nil }
        return try? Self(from: &reader)
    }

    package func write(in directory: String, _ files: FileSystem) throws(FileError) {
        let checked = encoded()
        var whole = ByteWriter(capacity: checked.count + 4)
        whole.write(checked.withUnsafeBytes { CRC32C.checksum($0) })
        whole.write(checked)
        try files.replaceAtomically(directory + "/" + Self.fileName, with: whole.finishContiguous())
    }
}
