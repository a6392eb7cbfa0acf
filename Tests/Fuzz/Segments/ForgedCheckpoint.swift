import Bytes
import FuzzDriver
import KafkaProtocol
import Platform
import Simulator

@testable import LogStorage

/// Any checkpoint with a right CRC: it is refused, or a log can be opened from it and continued.
enum ForgedCheckpoint {
    static func check(_ input: inout FuzzInput) {
        let bytes = input.rest().copied()
        correctChecksum(ofCheckpoint: bytes)
        let sample = SampleLog(batches: 0)
        let place = sample.directory.place
        guard let checkpoint = try? Checkpoint(decoding: bytes, in: place) else { return }
        let again = try? Checkpoint(
            decoding: checkpoint.encoded(.level2, isSelfContained: true),
            in: place
        )
        require(again == checkpoint, "the checkpoint changes when it is written again")

        sample.disk.damage(place.path + "/" + Checkpoint.fileName) { $0 = bytes.array }
        sample.reopen()
        let log = sample.log
        let state = CompactionState(log.sections)
        let policy = CompactionPolicy(
            minDirtyRatio: 0.5,
            minLag: 10,
            maxLag: 1_000,
            deleteRetention: 100,
            segmentAge: 1_000
        )
        let upTo = policy.upTo(
            log.segments,
            state: state,
            limit: log.logEndOffset,
            now: SampleLog.now
        )
        require(upTo >= state.upTo, "compaction goes back to \(upTo)")
        _ = policy.dropBefore(state: state, now: SampleLog.now)
        try? log.snapshot().release()
        for open in log.producers.transactions.open { sample.end(open.producerID, .abort) }
        require(log.lastStableOffset == log.logEndOffset, "a transaction cannot be ended")
        sample.append(SampleLog.batch(0), term: max(log.epochs.latest, log.appliedTerm))
        _ = sample.flush()
        _ = log.applyRetention(now: SampleLog.now)
        _ = sample.flush()
    }
}
