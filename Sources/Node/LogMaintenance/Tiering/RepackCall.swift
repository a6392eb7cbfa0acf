import Bytes
import LogStorage
import NodeCore
import Partitions
import Platform

/// The node call by which the collector asks leaders to move their extents out of some objects.
///
///     request   count u16, an ``ObjectName`` each
///     response  nothing, before the work is done
package struct RepackCall: NodeCallHandler {
    package static let operations: [NodeOperation] = [.repack]
    private static let timeout = Int64.seconds(1)

    let maintenance: [ShardMaintenance]
    let environment: ShardEnvironment

    package init(maintenance: [ShardMaintenance], in environment: ShardEnvironment) {
        self.maintenance = maintenance
        self.environment = environment
    }

    /// Asks every node that is heard, and this one; the next collection asks again.
    package func send(_ objects: [ObjectName]) async {
        guard !objects.isEmpty else { return }
        var writer = ByteWriter(capacity: 2 + 20 * objects.count)
        writer.write(UInt16(objects.count))
        for object in objects { object.write(to: &writer) }
        let request = writer.finishContiguous()
        await repack(Set(objects))
        guard let calls = environment.calls() else { return }
        for node in calls.livePeers.keys.sorted() where node != environment.leaders.nodeID {
            _ = try? await calls.call(node, .repack, request, within: Self.timeout)
        }
    }

    /// `nil` for a malformed request.
    package func serve(_ call: NodeCall) async -> ByteSlice? {
        guard let objects = try? Self.objects(in: call.payload) else { return nil }
        await repack(objects)
        return ByteSlice()
    }

    private func repack(_ objects: Set<ObjectName>) async {
        for loop in maintenance { await loop.rewriter?.repack(objects, on: loop.shard) }
    }

    private static func objects(in request: ByteSlice) throws(MalformedBytes) -> Set<ObjectName> {
        var reader = ByteReader(request)
        var objects: Set<ObjectName> = []
        for _ in 0..<(try reader.readUInt16()) { objects.insert(try ObjectName(from: &reader)) }
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
        return objects
    }
}
