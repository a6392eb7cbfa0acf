import Admin
import Bytes

/// What only a node itself knows about its replicas, for the health of every node.
///
/// It follows the ``NodeStatus`` in the response to a request whose payload is ``request``. Release
/// 0.1.0 ignores that payload and sends no report.
///
///     led groups: count u32, group u64 each
///     offline groups: count u32, group u64 each
///     damaged ranges that are not listed u32
///     damaged ranges: count u32, each topic, partition i32, file, first offset i64, end offset i64
///     failures of the object store: count u8, a text each
///     conditions, which release 0.2.0 neither sends nor reads: count u8, each severity u8, kind, text
///     only if there are any, and so from feature level 4 on:
///         groups that lost cached writes: count u32, group u64 each
///         recorded losses: count u32, each group u64, count u32, time i64, first and end offset i64
///
/// Texts, topic and file are a u16 length and bytes.
package struct ReplicaReport: Sendable, Equatable {
    package static let request = ByteSlice([1])
    /// Damaged ranges per node that the health and the metrics name.
    package static let maxListedDamage = 100

    /// The Raft groups that the node leads and serves.
    package var led: Set<UInt64>
    /// The Raft groups whose replica could not be started, or has failed.
    package var offline: Set<UInt64>
    package var damage: [DamagedRecords]
    package var unlistedDamage: Int
    /// Why the node cannot use the object store.
    package var objectStore: [String] = []
    package var conditions: [NodeCondition] = []
    /// The Raft groups whose replica stopped uncleanly with cached writes, and has not caught up.
    package var lackingCachedWrites: Set<UInt64> = []
    /// By Raft group, of those that it leads.
    package var losses: [UInt64: CachedWrites.Losses] = [:]

    package init(led: Set<UInt64>, offline: Set<UInt64>, damage: [DamagedRecords]) {
        self.led = led
        self.offline = offline
        self.damage = Array(damage.prefix(Self.maxListedDamage))
        unlistedDamage = damage.count - self.damage.count
    }

    func write(to writer: inout ByteWriter) {
        Self.write(led, to: &writer)
        Self.write(offline, to: &writer)
        writer.write(UInt32(clamping: unlistedDamage))
        writer.write(UInt32(damage.count))
        for range in damage {
            writer.write(shortText: range.topic)
            writer.write(range.partition)
            writer.write(shortText: range.file)
            writer.write(range.offsets.lowerBound)
            writer.write(range.offsets.upperBound)
        }
        writer.write(UInt8(objectStore.count))
        for failure in objectStore { writer.write(shortText: failure) }
        let listed = conditions.sorted { $0.severity.rawValue > $1.severity.rawValue }.prefix(255)
        writer.write(UInt8(listed.count))
        for condition in listed {
            writer.write(condition.severity.rawValue)
            writer.write(shortText: condition.kind)
            writer.write(shortText: condition.message)
        }
        guard !lackingCachedWrites.isEmpty || !losses.isEmpty else { return }
        Self.write(lackingCachedWrites, to: &writer)
        writer.write(UInt32(losses.count))
        for (group, recorded) in losses.sorted(by: { $0.key < $1.key }) {
            writer.write(group)
            writer.write(UInt32(clamping: recorded.count))
            writer.write(recorded.time)
            writer.write(recorded.offsets.lowerBound)
            writer.write(recorded.offsets.upperBound)
        }
    }

    private static func write(_ groups: Set<UInt64>, to writer: inout ByteWriter) {
        writer.write(UInt32(groups.count))
        for group in groups.sorted() { writer.write(group) }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        led = try Self.readGroups(&reader)
        offline = try Self.readGroups(&reader)
        unlistedDamage = Int(try reader.readUInt32())
        let count = Int(try reader.readUInt32())
        guard count <= Self.maxListedDamage else { throw .invalidLength(Int64(count)) }
        damage = []
        for _ in 0..<count {
            let topic = try reader.readShortText()
            let partition: Int32 = try reader.read()
            let file = try reader.readShortText()
            let first = try reader.readInt64()
            let end = try reader.readInt64()
            guard 0 <= first, first <= end else { throw .invalidLength(end) }
            damage.append(
                DamagedRecords(topic: topic, partition: partition, file: file, offsets: first..<end)
            )
        }
        for _ in 0..<(try reader.read(UInt8.self)) {
            objectStore.append(try reader.readShortText())
        }
        guard reader.remaining > 0 else { return }
        for _ in 0..<(try reader.read(UInt8.self)) {
            let severity = NodeCondition.Severity(rawValue: try reader.read(UInt8.self)) ?? .error
            let kind = try reader.readShortText()
            let message = try reader.readShortText()
            conditions.append(NodeCondition(severity: severity, kind: kind, message: message))
        }
        guard reader.remaining > 0 else { return }
        lackingCachedWrites = try Self.readGroups(&reader)
        for _ in 0..<(try reader.readUInt32()) {
            let (group, count) = (try reader.read(UInt64.self), Int(try reader.readUInt32()))
            let time = try reader.readInt64()
            let (first, end) = (try reader.readInt64(), try reader.readInt64())
            guard time >= 0, 0 <= first, first <= end else { throw .invalidLength(end) }
            losses[group] = CachedWrites.Losses(count: count, time: time, offsets: first..<end)
        }
    }

    private static func readGroups(_ reader: inout ByteReader) throws(MalformedBytes) -> Set<UInt64>
    {
        var groups: Set<UInt64> = []
        for _ in 0..<(try reader.readUInt32()) { groups.insert(try reader.read(UInt64.self)) }
        return groups
    }
}
