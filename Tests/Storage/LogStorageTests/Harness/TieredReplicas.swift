import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// Replicas of one compacted log that apply the same entries, and their bucket.
final class TieredReplicas {
    let replicas: [CompactedLog]
    /// The batches of each object; it has one extent.
    private var objects: [ObjectName: [RecordBatch]] = [:]

    init(segmentBytes: [Int] = [1 << 20]) throws {
        replicas = try segmentBytes.map { try CompactedLog(segmentBytes: $0) }
    }

    subscript(place: Int) -> CompactedLog { replicas[place] }

    var remote: RemoteLog { replicas[0].log.remote }

    // MARK: Entries

    private func commit(_ apply: (PartitionLog, _ index: UInt64) -> Void) {
        for log in replicas.map(\.log) {
            let index = log.appliedRaftIndex + 1
            apply(log, index)
            log.advance(raftIndex: index, term: LeaderEpoch(1))
        }
    }

    func decide(upTo: Int64? = nil, cleanEverywhere: Int64 = 0, dropBefore: Int64 = 0) {
        let command = CompactionCommand(
            upTo: upTo.map { Offset($0) } ?? replicas[0].log.firstUnstableOffset,
            dropBefore: Offset(dropBefore),
            cleanEverywhere: Offset(cleanEverywhere),
            time: 0
        )
        commit { $0.apply(command, raftIndex: $1) }
    }

    func apply(_ extent: RemoteExtent?) {
        guard let extent else { return }
        let command = UploadCommand(term: LeaderEpoch(1), logStart: .zero, extents: [extent])
        commit { log, index in
            if log.isCleanEnough(command) {
                log.apply(command, raftIndex: index, term: command.term)
            }
        }
    }

    // MARK: Objects

    /// Stores what follows the bucket's end; `nil` if there is nothing, or the replica may not.
    func storeTail(from leader: Int = 0, batches limit: Int = .max) throws -> RemoteExtent? {
        let (log, start) = (replicas[leader].log, remote.end)
        guard start < log.logEndOffset, let clean = log.cleanedThrough(ofUploadFrom: start) else {
            return nil
        }
        var batches: [RecordBatch] = []
        try log.localBatches(from: start, maxBytes: .max).forEach {
            batches.append($0)
            return batches.count < limit
        }
        return try store { builder in
            var extent = builder.add(batches, uploaded: 0)
            extent.offsets = start..<extent.offsets.upperBound
            extent.cleanedThrough = clean
            return extent
        }
    }

    /// Stores the next step of cleaning the bucket; `nil` if there is none.
    func storeCleaned(from leader: Int = 0, maxBytes: Int = .max) throws -> RemoteExtent? {
        guard let step = try BucketCleaning(of: self[leader].log, maxBytes: maxBytes)?.read() else {
            return nil
        }
        return try store { step.add(to: &$0) }
    }

    private func store(_ add: (inout ObjectBuilder) -> RemoteExtent) throws -> RemoteExtent {
        let name = ObjectName(incarnation: 1, writer: 1, sequence: UInt64(objects.count))
        var builder = ObjectBuilder(name: name, blockBytes: 256)
        let extent = add(&builder)
        let (bytes, content) = (builder.finish().bytes, try unwrap(extent.content))
        let index = try unwrap(ExtentIndex(bytes[content.indexRange], of: content))
        objects[name] = try index.blocks.flatMap {
            try unwrap(RemoteBlock(bytes[$0.range], as: $0)).batches(in: $0.offsets)
        }
        return extent
    }

    func batches(of extent: RemoteExtent) -> [RecordBatch] {
        (extent.content.flatMap { objects[$0.object] } ?? []).filter {
            extent.offsets.overlaps($0.baseOffset..<$0.nextOffset)
        }
    }

    /// The offsets of the bucket's records and markers.
    func storedOffsets() throws -> [Int64] {
        try remote.extents.flatMap(batches).flatMap { try $0.records() }.map(\.offset.rawValue)
    }

    // MARK: Restoring

    func capture(_ leader: Int = 0) -> PartitionManifest.Capture {
        PartitionManifest.Capture(of: self[leader].log, isUploading: true)
    }

    /// A log without segments, whose open transactions are aborted.
    func restore(_ manifest: PartitionManifest, segmentBytes: Int = 1 << 20) throws -> CompactedLog
    {
        let restored = try CompactedLog(segmentBytes: segmentBytes)
        restored.log.restore(try PartitionManifest(decoding: manifest.encoded()), raftIndex: 1)
        restored.log.advance(raftIndex: 1, term: LeaderEpoch(1))
        for open in restored.transactions.open { restored.end(open.producerID, .abort) }
        restored.flush()
        return restored
    }

    /// Returns how many runs it took.
    @discardableResult
    func download(into replica: CompactedLog) async throws -> Int {
        var runs = 0
        while replica.log.lacksPrefix {
            try await PrefixDownload(replica.log, host: replica).run(read: batches)
            runs += 1
        }
        return runs
    }
}
