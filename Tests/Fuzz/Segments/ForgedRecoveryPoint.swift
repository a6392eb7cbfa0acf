import Bytes
import ClusterMetadata
import FuzzDriver
import KafkaProtocol
import ObjectStorage
import Platform

@testable import LogStorage

/// Any root, part or manifest of a recovery point: it is refused, or is the same when written again.
enum ForgedRecoveryPoint {
    static func checkRoot(_ input: inout FuzzInput) {
        let bytes = input.rest().copied()
        checkOwners(bytes)
        // A root ends with its CRC, as a checkpoint does.
        correctChecksum(ofCheckpoint: bytes)
        guard let point = try? RecoveryPoint(decoding: bytes) else { return }
        let again = try? RecoveryPoint(decoding: point.encoded().bytes)
        require(again == point, "the root changes when it is written again")
    }

    /// The same bytes as an object under `owners/`, and as the keys there.
    private static func checkOwners(_ bytes: ByteSlice) {
        let generation = BucketGeneration(number: 1, object: bytes)
        let again = BucketGeneration(number: 1, object: generation.object)
        require(again == generation, "the generation changes when it is written again")
        let keys = OwnerListing.lines(of: bytes).map { Bucket.ownersPrefix + $0 }
        let owners = OwnerListing(keys: keys).owners.map(Bucket.ownerKey)
        require(Set(owners).isSubset(of: keys), "an owner has no key")
    }

    static func checkPart(_ input: inout FuzzInput) {
        guard let part = try? RecoveryPart(decoding: input.rest()) else { return }
        let name = ObjectName(incarnation: 1, writer: 1, sequence: 1)
        let again = try? RecoveryPart(decoding: part.encoded(as: name).body.bytes)
        require(again == part, "the part changes when it is written again")
    }

    /// Apart from its part, so that its checkpoint can get a right CRC; a log is restored from it.
    static func checkManifest(_ input: inout FuzzInput) {
        let bytes = input.rest().copied()
        var reader = ByteReader(bytes.dropFirst(2))
        guard (try? [RemoteExtent](from: &reader)) != nil else { return }
        correctChecksum(ofCheckpoint: bytes.dropFirst(bytes.count - reader.remaining))
        guard let manifest = try? PartitionManifest(decoding: bytes) else { return }
        let again = try? PartitionManifest(decoding: manifest.encoded())
        require(again == manifest, "the manifest changes when it is written again")

        let sample = SampleLog(batches: 0)
        let term = max(manifest.state.epochs.latest, LeaderEpoch(1))
        sample.log.restore(manifest, raftIndex: 1)
        sample.log.advance(raftIndex: 1, term: term)
        for open in sample.log.producers.transactions.open { sample.end(open.producerID, .abort) }
        sample.append(SampleLog.batch(0), term: term)
        require(sample.flush(), "a restored log cannot be flushed")
        sample.reopen()
        require(sample.log.remote.extents == manifest.extents, "a restored log has lost extents")
    }
}
