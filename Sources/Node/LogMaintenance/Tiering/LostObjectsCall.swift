import Bytes
import ClusterMetadata
import LogStorage
import NodeCore
import Partitions
import Platform

/// The node call that reports objects as missing or damaged, and asks which ones are still lost.
///
/// The request and the response are each a ``Message``.
package struct LostObjectsCall: NodeCallHandler {
    /// Layout: is busy flag, and a list of object names.
    package struct Message: Sendable, Equatable {
        private static let maxObjects = 100_000

        package var objects: Set<ObjectName> = []
        /// In a response: reported objects are still being read or uploaded again.
        package var isBusy = false

        func encoded() -> ByteSlice {
            var out = ByteWriter(capacity: 64)
            out.write(flag: isBusy)
            out.write(list: Array(objects.sorted().suffix(Self.maxObjects))) { $1.write(to: &$0) }
            return out.finishContiguous()
        }

        fileprivate mutating func add(_ other: Message) {
            objects.formUnion(other.objects)
            isBusy = isBusy || other.isBusy
        }
    }

    package static let operations: [NodeOperation] = [.lostObjects]
    private static let timeout = Int64.seconds(1)

    let maintenance: [ShardMaintenance]
    let environment: ShardEnvironment
    let loop: EventLoop

    package init(
        maintenance: [ShardMaintenance],
        in environment: ShardEnvironment,
        on loop: EventLoop
    ) {
        self.maintenance = maintenance
        self.environment = environment
        self.loop = loop
    }

    /// Asks this node and all that are heard, and joins their responses.
    @discardableResult
    package func send(_ objects: Set<ObjectName> = []) async -> Message {
        var sum = await respond(to: objects)
        guard environment.logFormat() >= .level3, let calls = environment.calls() else {
            return sum
        }
        let request = Message(objects: objects).encoded()
        let others = calls.livePeers.keys.sorted().filter { $0 != environment.leaders.nodeID }
        let responses = await loop.mapInTasks(others) { node in
            try? Message(
                decoding: await calls.call(node, .lostObjects, request, within: Self.timeout)
            )
        }
        for case let response? in responses { sum.add(response) }
        return sum
    }

    /// `nil` for a malformed request.
    package func serve(_ call: NodeCall) async -> ByteSlice? {
        guard let message = try? Message(decoding: call.payload) else { return nil }
        return await respond(to: message.objects).encoded()
    }

    private func respond(to objects: Set<ObjectName>) async -> Message {
        var sum = Message()
        for loop in maintenance {
            sum.add(await respond(to: objects, with: loop.rewriter, on: loop.shard))
        }
        return sum
    }

    private func respond(
        to objects: Set<ObjectName>,
        with rewriter: ExtentRewriter?,
        on shard: isolated PartitionShard
    ) -> Message {
        guard let rewriter else { return .init() }
        rewriter.replaceLost(objects)
        return .init(
            objects: Set(rewriter.lost.ofLeaders.map(\.object)),
            isBusy: rewriter.isReplacingLost
        )
    }
}

extension LostObjectsCall.Message {
    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        isBusy = try reader.readFlag()
        objects = Set(try reader.readList(elementBytes: 20, ObjectName.init(from:)))
    }
}
