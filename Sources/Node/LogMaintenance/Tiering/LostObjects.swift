import KafkaProtocol
import LogStorage
import ObjectStorage
import Partitions
import Platform

/// The objects of one loop's replicas that the bucket may have lost
/// (docs/decisions/0049-recovery-points.md).
///
/// An object is listed from a report until it is read intact or no replica here names it. Meanwhile
/// local retention spares its records, and ``ExtentRewriter`` has the leaders upload them again.
package final class LostObjects {
    package typealias Use = (partition: Partition, extent: RemoteExtent)

    /// Objects that are read again at a time.
    private static let retriesPerRound = 64

    private struct Entry {
        /// As of the report.
        var uses: [Use] = []
        /// Set once a read has confirmed the loss.
        var error: ObjectStoreError?

        /// The uses that remain after replacements and deletions.
        var liveUses: [Use] {
            uses.filter { !$0.partition.isRemoved }.flatMap { partition, reported -> [Use] in
                let live = reported.offsets.clamped(to: partition.log.logStartOffset..<Offset.max)
                return partition.log.remote.extents(from: live.lowerBound)
                    .prefix { $0.offsets.lowerBound < live.upperBound }
                    .filter { $0.content == reported.content }
                    .compactMap { $0.clamped(to: live) }.map { (partition, $0) }
            }
        }
    }

    private let storage: NodeObjectStorage
    private var entries: [ObjectName: Entry] = [:]
    /// The objects to read, with the next one last.
    private var due: [ObjectName] = []
    private var lastRetried: ObjectName?

    init(_ storage: NodeObjectStorage) { self.storage = storage }

    var isEmpty: Bool { entries.isEmpty }
    var hasDue: Bool { !due.isEmpty }

    func contains(_ object: ObjectName) -> Bool { entries[object] != nil }

    /// The lost objects of partitions that this node leads, sorted by name.
    ///
    /// A follower may still name an object that was rightly collected.
    package var ofLeaders: [(object: ObjectName, error: ObjectStoreError?, uses: [Use])] {
        entries.sorted { $0.key < $1.key }.compactMap { object, entry in
            let led = entry.liveUses.filter { $0.partition.leaderEpoch != nil }
            return led.isEmpty ? nil : (object, entry.error, led)
        }
    }

    /// `partitions` are all of the loop's.
    func report(_ objects: Set<ObjectName>, of partitions: [Partition]) {
        var uses: [ObjectName: [Use]] = [:]
        for partition in partitions {
            for extent in partition.log.remote.extents {
                guard let object = extent.content?.object, objects.contains(object) else {
                    continue
                }
                uses[object, default: []].append((partition, extent))
                partition.log.lostObjects.insert(object)
            }
        }
        for (object, found) in uses { entries[object, default: Entry()].uses = found }
        due = Set(due).union(uses.keys).sorted()
    }

    /// Has these objects read again before any other.
    func recheck(_ objects: [ObjectName]) { due += objects }

    /// Takes the objects in turn: a copy may have been put back, or a replica may have returned.
    func retrySome() {
        guard due.isEmpty else { return }
        let all = entries.keys.sorted()
        let next = lastRetried.flatMap { last in all.firstIndex { $0 > last } } ?? 0
        due = Array(all[next...].prefix(Self.retriesPerRound))
        lastRetried = due.last
    }

    /// Reads the next due object, and returns its extents if it is lost.
    func checkNext() async -> [Use] {
        guard let object = due.popLast(), let uses = entries[object]?.liveUses else { return [] }
        do throws(ObjectStoreError) {
            _ = try await storage.bucket.reader.batches(
                ofWhole: uses.map(\.extent),
                checkedOn: storage.uploadWorker
            )
        } catch {
            guard error.concernsObject else { return [] }
            entries[object]?.error = error
            return uses
        }
        for use in entries.removeValue(forKey: object)?.uses ?? [] {
            use.partition.log.lostObjects.remove(object)
        }
        storage.reader.forgetFailure(of: object)
        return []
    }
}
