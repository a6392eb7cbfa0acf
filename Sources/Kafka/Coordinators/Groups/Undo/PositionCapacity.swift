import Bytes
import Platform
import Synchronization

/// Whether a coordinator can keep another act of a group; the raw values are on the wire.
package enum PositionCapacity: UInt8, Sendable, BinaryCodable {
    case enough = 1
    case lacksMemory = 2
    /// The group has used half of its limit of acts.
    case manyActs = 3
}

/// Remembers for the health that a node's coordinators dropped saved positions before their time.
package final class DroppedPositions: Sendable {
    private let time = Mutex<ClusterTime?>(nil)

    package init() {}

    package var lastTime: ClusterTime? { time.withLock { $0 } }

    func note(at now: ClusterTime) { time.withLock { $0 = now } }
}

extension GroupSettings {
    /// The memory that saved positions may still take; negative once they must yield.
    var capacityForSavedPositions: Int {
        max(0, groupShare.limit - groupShare.bytes) - savedShare.bytes
    }
}

extension GroupActUndo {
    /// The capacity for an act that saves all positions of the group.
    package func capacity(for group: String) -> PositionCapacity {
        let least = PositionAct.Position.absent.byteCount
        var bytes = 2 * least + group.utf8.count
        for (key, slot) in shard.offsets.table.slots(of: group) {
            bytes +=
                least + key.topic.utf8.count + (slot.committed?.offset.metadata.utf8.count ?? 0)
        }
        for (_, topic) in shard.shareGroups[group]?.topics ?? [:] {
            bytes += least * topic.partitions.count
        }
        guard bytes <= shard.context.settings.capacityForSavedPositions else { return .lacksMemory }
        return 2 * list(of: group).count >= PositionActs.maxPerGroup ? .manyActs : .enough
    }
}
