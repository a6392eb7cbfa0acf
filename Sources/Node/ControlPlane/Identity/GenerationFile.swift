import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Raft

/// A node's durable record of the state of its own data directory and of its peers'.
package struct GenerationRecord: Sendable, Equatable {
    static let maxWitnesses = 256

    let directory: KafkaUUID
    /// See ``DirectoryStamp/epoch``.
    var epoch: BrokerEpoch = 0
    package var lineage = Lineage()
    package var rollback: Rollback?
    /// By node id.
    package var witnesses: [NodeID: Witness] = [:]

    /// Remembers the state of a peer against which there is no objection.
    mutating func witness(_ stamp: DirectoryStamp, of node: NodeID) {
        guard stamp.epoch > 0 else { return }
        witnesses[node] = Witness(
            directory: stamp.directory,
            epoch: stamp.epoch,
            position: stamp.lineage.current
        )
        guard witnesses.count > Self.maxWitnesses,
            let oldest = witnesses.min(by: { ($0.value.epoch, $0.key) < ($1.value.epoch, $1.key) })
        else { return }
        witnesses[oldest.key] = nil
    }
}

extension GenerationRecord: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        fields: Field(\.directory),
        Field(\.epoch),
        Field(\.lineage),
        Field(\.rollback),
        Field(
            \.witnesses,
            as: entries.map(
                { Dictionary($0) { first, _ in first } },
                encoding: { $0.sorted { $0.key < $1.key } }
            )
        )
    ).ignoringTrailingBytes

    private static let entries = Layout.list(.pair(NodeID.layout, Witness.layout))
        .require({ $0.count <= maxWitnesses }, else: { .invalidLength(Int64($0.count)) })
}

extension Rollback: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        fields: Field(\.fence, as: term),
        Field(\.onlyPeer, as: Int32.layout.orNegative.typed(as: NodeID.self)),
        Field(
            \.firstLaterGroup,
            as: UInt64.layout.map({ $0 == 0 ? nil : $0 }, encoding: { $0 ?? 0 })
        ),
        Field(\.hadServed)
    )

    private static let term = UInt64.layout
        .require({ $0 <= Int32.max }, else: { _ in .invalidLength(-1) })
        .map({ Term($0) }, encoding: \.rawValue)
}

/// The file `generation`; every method blocks.
///
/// It lies beside the WAL, which holds the votes and may be a volume of its own.
package struct GenerationFile: Sendable {
    private let file: RecordFile

    package init(walDirectory: String, files: FileSystem) {
        let path = walDirectory + "/" + DirectoryLayout.generationName
        file = RecordFile(path, slotBytes: 12 << 10, files: files)
    }

    var path: String { file.path }

    /// `nil` if the file is missing or damaged.
    package func read() throws(FileError) -> GenerationRecord? {
        try file.read().flatMap { try? GenerationRecord(decoding: $0) }
    }

    /// Returns once it is durable.
    func write(_ record: GenerationRecord) throws(FileError) { try file.write(record.encoded()) }

    /// The record with which a process starts on the directory; it is durable, or else empty.
    func start(_ properties: DirectoryProperties, branch: UInt64) throws -> GenerationRecord {
        var stored = GenerationRecord(directory: properties.directoryID)
        if let found = try read() {
            if found.directory == properties.directoryID {
                stored = found
            } else if properties.isRegistered || properties.recovery == nil {
                throw DataDirectoryError(
                    "the write-ahead log beside \(path) belongs to the data directory"
                        + " \(found.directory), not to \(properties.directoryID); mount this node's own"
                )
            }
        }
        var started = stored
        started.lineage.start(branch: branch)
        do {
            try write(started)
            return started
        } catch {
            // A node must start on a full disk, so that topics can be deleted.
            guard error.reason == .noSpace else { throw error }
            return stored
        }
    }
}
