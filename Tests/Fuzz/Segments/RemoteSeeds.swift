import Bytes
import ClusterMetadata
import Compression
import FuzzDriver
import KafkaMessages
import KafkaProtocol
import ObjectStorage
import Platform

@testable import LogStorage

/// Inputs made of what a tiered log and a recovery point really write.
enum RemoteSeeds {
    private static let name = ObjectName(incarnation: 1, writer: 2, sequence: 3)

    static func all() -> [FuzzProgram.Seed] {
        let sample = SampleLog(batches: 7)
        sample.addTransactions()
        var builder = ObjectBuilder(name: name, blockBytes: 200)
        let uploads = [0..<4, 4..<12, 2..<6].map { range in
            UploadCommand(
                term: sample.log.appliedTerm,
                logStart: Offset(1),
                extents: [builder.add(Array(sample.batches[range]), uploaded: SampleLog.now)]
            )
        }
        var commands = ByteWriter(capacity: 512)
        for upload in uploads {
            upload.write(to: &commands)
            let index = sample.log.appliedRaftIndex + 1
            sample.log.apply(upload, raftIndex: index, term: upload.term)
            sample.log.advance(raftIndex: index, term: upload.term)
        }
        let written = commands.finishContiguous().array
        let capture = PartitionManifest.Capture(of: sample.log, isUploading: true)
        guard let stored = sample.log.remote.encoded()?.array,
            let manifest = PartitionManifest(capture, of: sample.log, now: SampleLog.now)
        else { finding("the sample log is not uploaded") }
        let part = part(with: manifest).encoded(as: name)
        return [
            SegmentSeeds.seed("remote-uploads", .remoteLog, [0, 0] + written),
            SegmentSeeds.seed("remote-stored", .remoteLog, sized(stored.count) + stored + written),
            SegmentSeeds.seed("extent-transactions", .extent, extent(of: sample.batches)),
            SegmentSeeds.seed("extent-gap-and-codecs", .extent, extent(of: gapAndCodecs())),
            SegmentSeeds.seed("recovery-root", .recoveryRoot, root(with: part.reference)),
            SegmentSeeds.seed("recovery-part", .recoveryPart, part.body.bytes.array),
            SegmentSeeds.seed("recovery-manifest", .manifest, manifest.encoded().array),
        ]
    }

    private static func sized(_ count: Int) -> [UInt8] { [UInt8(count >> 8), UInt8(count & 0xff)] }

    private static func gapAndCodecs() -> [RecordBatch] {
        var batches = [RecordBatch.gap(.zero..<Offset(9), leaderEpoch: LeaderEpoch(1))]
        for codec in Codec.allCases {
            let batch = SampleLog.batch(batches.count, codec: codec)
            batch.assign(baseOffset: batches.last?.nextOffset ?? .zero, leaderEpoch: LeaderEpoch(1))
            batches.append(batch)
        }
        return batches
    }

    private static func extent(of batches: [RecordBatch]) -> [UInt8] {
        var builder = ObjectBuilder(name: name, blockBytes: 200)
        let extent = builder.add(batches, uploaded: SampleLog.now)
        return sized(extent.content?.indexBytes ?? 0) + builder.finish().bytes.array
    }

    private static func part(with manifest: PartitionManifest) -> RecoveryPart {
        let offset = RecoveryPart.SavedOffset(
            topic: "t",
            topicID: .zero,
            partition: 0,
            offset: 5,
            leaderEpoch: 1,
            metadata: "note"
        )
        return RecoveryPart(
            partitions: [.init(topicID: .zero, index: 0, manifest: manifest)],
            groups: [
                .init(id: "group", partition: 3, offsets: [offset], fence: ByteSlice("fence"))
            ],
            live: [ObjectName(incarnation: 1, writer: 2, sequence: 4)]
        )
    }

    private static func root(with part: PartReference) -> [UInt8] {
        var point = RecoveryPoint(
            id: RecoveryPointID(incarnation: 1, number: 2),
            time: SampleLog.now,
            clusterID: "cluster",
            nodeCount: 3,
            metadata: RecoveryPoint.encode(MetadataImage(), as: name).reference
        )
        point.predecessors = [RecoveryPointID(incarnation: 1, number: 1)]
        point.topics = [.init(name: "t", id: .zero, partitions: 1, isTiered: true, byteCount: 900)]
        point.parts = [part]
        return point.encoded().bytes.array
    }
}
