import KafkaProtocol
import Platform

/// A node's disk, as a plan sees it.
package struct DiskCapacity: Equatable, Sendable {
    /// The balancer fills no disk beyond this percentage, and relieves those that are fuller.
    package static let highPercent: Int64 = 80
    /// Optional moves stop here, and so does relief; the gap keeps a replica from going back and forth.
    package static let lowPercent: Int64 = 75

    package let total: Int64
    /// Includes what the moves under way have yet to copy.
    package var used: Int64

    /// `nil` for a disk that could not be measured.
    package init?(total: Int64, free: Int64) {
        guard total > 0, free >= 0 else { return nil }
        self.total = min(total, 1 << 55)
        used = max(0, self.total - free)
    }

    /// The free space that a moved replica must leave on a disk of this size.
    package static func headroom(of total: Int64) -> Int64 {
        min(total / 10, max(total / 20, 2 << 30))
    }

    package func isAbove(percent: Int64) -> Bool { used > total * percent / 100 }

    /// The bytes of replicas that fit before the disk is so full.
    ///
    /// It always leaves what a receiver keeps free, and a hundredth for the replicas' indexes.
    package func space(upTo percent: Int64 = 100) -> Int64 {
        max(0, maxUsed(percent) - used) * 100 / 101
    }

    /// A disk that is already too full takes not even an empty replica.
    func fits(_ bytes: Int64, upTo percent: Int64 = 100) -> Bool {
        used <= maxUsed(percent) && bytes <= space(upTo: percent)
    }

    private func maxUsed(_ percent: Int64) -> Int64 {
        min(total * percent / 100, total - Self.headroom(of: total))
    }
}

/// A node whose disk cannot take the replicas that a plan gives it.
package struct SpaceShortage: Error, Equatable, CustomStringConvertible {
    package static let remedy = "free space there, enlarge the disk, or choose other nodes"

    package let node: NodeID
    package let needed: Int64
    package let available: Int64

    /// The first node that the copies do not fit; `nil` if they fit all known disks.
    ///
    /// The replicas that leave a node do not count, since they may leave last.
    package init?(copying copies: [(bytes: Int64, to: [NodeID])], disks: [NodeID: DiskCapacity]) {
        var incoming: [NodeID: Int64] = [:]
        for (bytes, nodes) in copies {
            for node in Set(nodes) { incoming[node, default: 0] += bytes }
        }
        let short = incoming.filter { disks[$0]?.fits($1) == false }
        guard let first = short.min(by: { $0.key < $1.key }) else { return nil }
        (node, needed, available) = (first.key, first.value, disks[first.key]?.space() ?? 0)
    }

    package var description: String {
        let need = needed > 0 ? "they need \(ByteSize.rounded(needed)), and " : ""
        return "the new replicas do not fit on node \(node): \(need)it has"
            + " \(ByteSize.rounded(available)) of free space beyond its reserve"
    }
}
