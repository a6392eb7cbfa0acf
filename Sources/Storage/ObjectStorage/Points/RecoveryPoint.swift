import Bytes
import ClusterMetadata
import Cryptography
import KafkaProtocol
import KafkaWire
import LogStorage
import Platform

/// The root of a recovery point, `points/<id>`: written last, so the point exists once it does.
package struct RecoveryPoint: Sendable, Equatable {
    package struct Topic: Sendable, Equatable {
        package var name: String
        package var id: KafkaUUID
        package var partitions: Int
        /// Whether the point has all records of all its partitions.
        package var isTiered: Bool
        /// The bytes of the batches that the point names.
        package var byteCount: Int

        package init(name: String, id: KafkaUUID, partitions: Int, isTiered: Bool, byteCount: Int) {
            self.name = name
            self.id = id
            self.partitions = partitions
            self.isTiered = isTiered
            self.byteCount = byteCount
        }
    }

    private static let magic: UInt32 = 0x4348_5250
    private static let maxBytes = 256 << 20
    /// The limit on the keys under `points/`.
    private static let maxListed = 100_000

    package var id: RecoveryPointID
    /// When the cut began.
    package var time: ClusterTime
    package var clusterID: String
    package var nodeCount: Int
    /// No partition had a higher leader epoch.
    package var highestEpoch: LeaderEpoch = 0
    /// The earlier points that are kept with this one, oldest first; any other has expired.
    package var predecessors: [RecoveryPointID] = []
    /// Sorted by name, without the internal ones.
    package var topics: [Topic] = []
    /// The topics that are kept for undo: the parts name their objects, and a restore leaves them
    /// out.
    ///
    /// They are stored in the list of topics, where their names distinguish them.
    package var keptTopics: [Topic] = []
    package var metadata: PartReference
    /// The parts; a partition in the metadata that no part has was created during the cut, and is
    /// empty.
    ///
    /// The parts may also have partitions and offsets of topics that were deleted during the cut.
    package var parts: [PartReference] = []
    /// The topic defaults under `log.` that the writing node was started with.
    package var logDefaults: [String: String] = [:]

    package init(
        id: RecoveryPointID,
        time: ClusterTime,
        clusterID: String,
        nodeCount: Int,
        metadata: PartReference
    ) {
        self.id = id
        self.time = time
        self.clusterID = clusterID
        self.nodeCount = nodeCount
        self.metadata = metadata
    }

    // MARK: Reading

    /// The points under a prefix, oldest first.
    package static func list(
        in source: any ObjectSource
    ) async throws(ObjectStoreError) -> [RecoveryPointID] {
        try await source.listAll(prefix: RecoveryPointID.prefix, limit: maxListed)
            .compactMap { RecoveryPointID(key: $0.key) }.sorted()
    }

    package static func read(
        _ id: RecoveryPointID,
        from source: any ObjectSource
    ) async throws(ObjectStoreError) -> RecoveryPoint {
        let bytes: ByteSlice
        do {
            bytes = try await source.get(id.key, .whole(limit: maxBytes))
        } catch {
            // Some stores refuse a request for an absent key instead of reporting it as absent.
            guard [.notFound, .refused].contains(error.reason), id.incarnation > 1, !id.isHidden,
                let hidden = try await list(in: source).first(where: { $0 == id && $0.isHidden })
            else { throw error }
            return try await read(hidden, from: source)
        }
        let point: RecoveryPoint
        do {
            point = try RecoveryPoint(decoding: bytes)
        } catch {
            throw source.error(malformed: error, id.key)
        }
        guard point.id == id else {
            throw source.error(.damaged, id.key, "the object holds recovery point \(point.id)")
        }
        return point
    }

    /// Reads the point's metadata; the users are returned separately from the image.
    package func readMetadata(
        from source: any ObjectSource
    ) async throws(ObjectStoreError) -> (image: MetadataImage, users: SavedUsers) {
        var reader = ByteReader(try await metadata.download(from: source))
        var snapshot = MetadataSnapshotReader()
        do {
            while try !snapshot.append(try ByteSlice(from: &reader)) {}
            return (try snapshot.finish().image, try SavedUsers(from: &reader, in: metadata.name))
        } catch {
            throw source.error(.damaged, metadata.name.key, "unreadable metadata (\(error))")
        }
    }

    // MARK: Coding

    /// The object of a point's metadata: the pieces of its snapshot, each after a u32 length.
    ///
    /// The snapshot has no users; they follow it as ``SavedUsers``.
    package static func encode(
        _ image: MetadataImage,
        key: EncryptionKey? = nil,
        as name: ObjectName
    ) -> (body: ObjectBody, reference: PartReference) {
        var snapshot = MetadataSnapshotWriter(image.withoutUsers, at: .init(offset: 0, term: 0))
        var out = ByteWriter(capacity: MetadataSnapshot.pieceBytes)
        while let piece = snapshot.next() { piece.write(to: &out) }
        SavedUsers(image.users, key: key, in: name).write(to: &out)
        let body = ObjectBody(out.finishContiguous())
        return (body, PartReference(name, body, headBytes: 0))
    }

    package func encoded() -> ObjectBody { ObjectBody(Self.layout.encode(self)) }

    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        self = try Self.layout.decode(bytes)
    }

    private static let timeLayout = Int64.layout.require(
        { (time: Int64) in time.magnitude < UInt64(1) << 62 },
        else: { .invalidLength($0) }
    )

    private var storedTopics: [Topic] { topics + keptTopics }

    private static let layout = Layout<Self>(
        { id, time, clusterID, nodeCount, highestEpoch, predecessors, topics, metadata in
            var point = Self(
                id: id,
                time: time,
                clusterID: clusterID,
                nodeCount: nodeCount,
                metadata: metadata
            )
            (point.highestEpoch, point.predecessors) = (highestEpoch, predecessors)
            point.topics = topics.filter { !MetadataImage.isKept($0.name) }
            point.keptTopics = topics.filter { MetadataImage.isKept($0.name) }
            return point
        },
        fields: Field(\Self.id),
        Field(\Self.time, as: timeLayout.typed(as: ClusterTime.self)),
        Field(\Self.clusterID),
        Field(\Self.nodeCount, as: .uint32),
        Field(\Self.highestEpoch),
        Field(\Self.predecessors),
        Field(\Self.storedTopics),
        Field(\Self.metadata)
    )
    .then(\.parts)
    .then(\.logDefaults)
    .version(1)
    .prefixed(by: magic) { .invalidLength(Int64($0)) }
    .checksummed
}

extension RecoveryPoint.Topic: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        fields: Field(\.name),
        Field(\.id),
        Field(\.partitions, as: .uint32),
        Field(\.isTiered),
        Field(\.byteCount, as: .int64)
    )
}

extension ObjectSource {
    /// The error for an object of a recovery point that cannot be decoded.
    func error(malformed: MalformedBytes, _ key: String) -> ObjectStoreError {
        guard case .unsupportedVersion(let version) = malformed else {
            return error(.damaged, key, "the recovery point is damaged (\(malformed))")
        }
        return error(
            .damaged,
            key,
            "the recovery point has format version \(version); use the release that wrote it"
        )
    }
}
