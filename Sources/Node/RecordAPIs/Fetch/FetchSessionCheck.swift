import NodeCore
import Partitions
import Platform

/// Compares the reads that a fetch session skips with a full read; used only in simulations.
enum FetchSessionCheck {
    /// Call it once the fetch has begun; the fetch does not wait for the reads.
    static func start(
        _ session: FetchSession,
        _ authorization: inout FetchAuthorization,
        on shards: [PartitionShard]
    ) {
        let due = Set(session.due)
        var skipped: [[SkippedRead]] = shards.map { _ in [] }
        for slot in session.usedSlots where !due.contains(slot) {
            let entry = session[slot]
            let source = authorization.source(of: session.keys[slot])
            guard case .group(let group) = entry.source, entry.watch != 0,
                source == entry.source || !authorization.isCurrent
            else { return CoverageMark.changeNotFetched.hit() }
            skipped[Placement.loop(of: group, of: shards.count)].append(
                SkippedRead(
                    entry.readItem(of: group, .ahead(bytes: 0), under: session.terms),
                    watch: PartitionWatch(slot: slot, serial: entry.watch),
                    sent: entry.sent
                )
            )
        }
        for (shard, reads) in zip(shards, skipped) where !reads.isEmpty {
            Task(executorPreference: shard.loop) { [changes = session.changes] in
                await SkippedRead.check(reads, for: changes, on: shard)
            }
        }
    }
}
