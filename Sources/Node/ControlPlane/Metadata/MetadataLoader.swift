import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Partitions
import Platform
import Synchronization

/// Builds the metadata's image from its whole log.
final class MetadataLoader: StateLoader {
    private let service: MetadataService
    private let image = Mutex(MetadataImage())

    init(for service: MetadataService) { self.service = service }

    func load(_ log: SegmentReplay) throws {
        do {
            let loaded = try Self.read(log)
            image.withLock { $0 = loaded }
        } catch let error as UnreadableMetadata {
            service.loop.execute { [service] in service.onLoop { $0.halt(because: error) } }
            throw error
        }
    }

    func install() {
        let loaded = image.withLock { $0 }
        service.onLoop { $0.startOver(with: loaded) }
    }

    private static func read(_ log: SegmentReplay) throws -> MetadataImage {
        var reader = MetadataLogReader()
        do {
            try log.forEachBatch { for record in try records(in: $0) { try reader.replay(record) } }
            let image = try reader.finish()
            guard image.featureLevel <= .newest else {
                throw UnreadableMetadata.featureLevel(image.featureLevel)
            }
            return image
        } catch let error as MetadataSnapshotError {
            if case .malformed(.unsupportedVersion) = error {
                throw UnreadableMetadata.laterVersion(part: "snapshot")
            }
            throw UnreadableMetadata.malformed(part: "snapshot", cause: "\(error)")
        }
    }

    static func records(in batch: RecordBatch) throws(UnreadableMetadata) -> [MetadataRecord] {
        let records: [MetadataRecord]
        do {
            records = try batch.records().compactMap(\.value).map {
                try MetadataRecord(decoding: $0)
            }
        } catch {
            let part = "batch at offset \(batch.baseOffset)"
            if case .unsupportedVersion? = error as? MalformedBytes {
                throw .laterVersion(part: part)
            }
            throw .malformed(part: part, cause: "\(error)")
        }
        for case .featureLevel(let level) in records where level > .newest {
            throw .featureLevel(level)
        }
        return records
    }
}

/// Committed metadata that has a valid checksum, and that this release cannot apply.
package enum UnreadableMetadata: Error, CustomStringConvertible {
    case featureLevel(FeatureLevel)
    case laterVersion(part: String)
    case malformed(part: String, cause: String)

    package var description: String {
        switch self {
        case .featureLevel(let level):
            "feature level \(level) is finalized, but this release supports only"
                + " \(FeatureLevel.newest); upgrade this node"
        case .laterVersion(let part):
            "the metadata \(part) is of a later version; upgrade this node"
        case .malformed(let part, let cause):
            """
            the metadata \(part) is malformed: \(cause). Keep the data directory. If the other \
            nodes run, use `chronik cluster replace` and start this one with an empty directory; \
            otherwise restore a recovery point
            """
        }
    }
}
