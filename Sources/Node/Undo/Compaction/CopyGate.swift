import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogMaintenance
import Partitions
import Platform

/// Has the copies of one loop's partitions fetch the records that are about to be compacted, and
/// tracks their progress; confined to that loop.
///
/// Only a copy's own report counts, so a new leader begins at 0, and a copy that does not exist, or
/// cannot be asked, blocks compaction for as long as its act lasts.
final class CopyGate: CompactionGate, PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private final class Progress: @unchecked Sendable {
        // Unchecked: only its gate uses it.
        var copies: [KafkaUUID] = []
        var wanted: Offset = 0
        var ends: [KafkaUUID: Offset] = [:]
        var isAsking = false

        var end: Offset { copies.map { ends[$0] ?? 0 }.min() ?? .max }
    }

    private static let intervals = Nanoseconds.milliseconds(50)...Nanoseconds.seconds(2)

    private let loop: EventLoop
    private let calls: CopyCalls
    /// By Raft group.
    private var progress: [UInt64: Progress] = [:]

    init(calls: CopyCalls, on loop: EventLoop) {
        self.calls = calls
        self.loop = loop
    }

    func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        progress[partition.groupID] = nil
    }

    func configurationChanged(of partition: Partition) {
        let copies = partition.configuration.undo.copies
        if progress[partition.groupID]?.copies.allSatisfy(copies.contains) == false {
            progress[partition.groupID] = nil
        }
    }

    func stop() { progress = [:] }

    func copiedEnd(of partition: Partition, in copies: [KafkaUUID], wanted: Offset) -> Offset {
        loop.preconditionInEventLoop()
        // Without a copy to wait for, the gate would let everything pass.
        precondition(!copies.isEmpty, "\(partition.id) waits for no copy")
        let known = progress[partition.groupID] ?? Progress()
        progress[partition.groupID] = known
        (known.copies, known.wanted) = (copies, wanted)
        if known.end < known.wanted, !known.isAsking {
            known.isAsking = true
            Task(executorPreference: loop) { await self.ask(for: partition, known) }
        }
        return known.end
    }

    /// Each request repeats the goal, since the copy may have another leader by then.
    private func ask(for partition: Partition, _ known: Progress) async {
        defer { known.isAsking = false }
        var interval = Self.intervals.lowerBound
        while progress[partition.groupID] === known {
            let index = partition.id.partition
            for copy in known.copies where known.ends[copy] ?? 0 < known.wanted {
                let report = await calls.send(
                    .advance,
                    to: copy,
                    partition: index,
                    offset: known.wanted
                )
                known.ends[copy] = max(known.ends[copy] ?? 0, report?.end ?? 0)
            }
            guard known.end < known.wanted else { return }
            await loop.sleep(for: interval)
            interval = min(2 * interval, Self.intervals.upperBound)
        }
    }
}
