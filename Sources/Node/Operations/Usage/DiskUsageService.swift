import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Synchronization

/// Reports what fills the disks of all nodes, and measures this node's when any of them asks.
package final class DiskUsageService: NodeCallHandler {
    private enum Reading: Sendable, BinaryCodable {
        case measured(NodeUsage)
        case unknown(reason: String)

        static let layout = Layout<Self>(cases: [
            Case(1, Self.measured) {
                if case .measured(let usage) = $0, !usage.hasTables { usage } else { nil }
            },
            Case(2, Self.unknown) { if case .unknown(let reason) = $0 { reason } else { nil } },
            Case(3, Self.measured, as: NodeUsage.layoutWithTables) {
                if case .measured(let usage) = $0, usage.hasTables { usage } else { nil }
            },
        ])
    }

    private static let call = NodeCall(.diskUsage, request: .nothing, response: Reading.layout)
    /// A scan that takes longer goes on, and serves later requests.
    private static let scanTimeout = Nanoseconds.seconds(2)
    /// Shorter than the admin port's deadline, so that the other nodes' figures still arrive.
    private static let callTimeout = Nanoseconds.seconds(3)
    /// A reading is reused for this many times as long as its scan took, which bounds the scans' cost.
    private static let reuseFactor: Int64 = 30

    private let cluster: ClusterState
    private let scanner: TimedWorkers
    private let worker: Worker
    private let latest = Mutex<(reading: Reading, expiry: MonotonicTime)?>(nil)

    package init(_ cluster: ClusterState, scanner: Worker, worker: Worker) {
        self.cluster = cluster
        self.scanner = TimedWorkers([scanner], loop: cluster.loop)
        self.worker = worker
    }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { _, _ in await self.measure() }]
    }

    func report(
        _ parameters: ConsoleParameters,
        for caller: ConsoleCaller
    ) async throws(ConsoleError) -> JSONValue {
        let limit = try parameters.integer("limit", in: 0...NodeUsage.maxTopics, default: 100)
        let nodes = try parameters.nodes(among: cluster.nodeIDs)
        let readings = await cluster.loop.mapInTasks(nodes) { await self.ask($0) }
        return await worker.run {
            let rows = zip(nodes, readings).map { node, reading -> JSONValue in
                switch reading {
                case .measured(let usage):
                    let json = usage.json(limit: limit, isVisible: caller.mayDescribe(topic:))
                    return .object(["id": .node(node), "usage": json, "error": .null])
                case .unknown(let reason):
                    return .object(["id": .node(node), "usage": .null, "error": .string(reason)])
                }
            }
            return .object(["nodes": .array(rows)])
        }
    }

    private func ask(_ node: NodeID) async -> Reading {
        if node == cluster.nodeID { return await measure() }
        guard cluster.isLive(node), let network = cluster.network else {
            return .unknown(reason: "it is down")
        }
        guard cluster.image.featureLevel >= .level5 else {
            let remedy = "ask that node itself, or finish the upgrade"
            return .unknown(reason: "the cluster is below feature level 5; \(remedy)")
        }
        let reading = try? await network.send(Self.call, (), to: node, within: Self.callTimeout)
        return reading ?? .unknown(reason: "it did not respond")
    }

    private var reusable: Reading? {
        let now = cluster.loop.clock.monotonic
        return latest.withLock { $0.flatMap { now < $0.expiry ? $0.reading : nil } }
    }

    private func measure() async -> Reading {
        if let reusable { return reusable }
        let image = cluster.image
        let logs = await LogSizes(on: cluster.shards, in: image)
        return await scanner.run(timeout: Self.scanTimeout) { [self] in
            reusable ?? scan(logs, in: image)
        } ?? .unknown(reason: "it is still measuring its files; ask again")
    }

    private func scan(_ logs: LogSizes, in image: MetadataImage) -> Reading {
        let (dataDisk, clock) = (cluster.dataDisk, cluster.loop.clock)
        let began = clock.monotonic
        var scan = UsageScan(of: dataDisk.dataDirectory, files: dataDisk.files)
        let reading: Reading
        do {
            reading = .measured(try scan.run(logs, in: image, at: clock.wall))
        } catch {
            // The path may name a topic that the caller must not see.
            cluster.localNode.log.warning(
                "the data directory cannot be measured",
                ["error": "\(error)"]
            )
            reading = .unknown(reason: "it cannot read all of its data directory; see its log")
        }
        let now = clock.monotonic
        let lifetime = min((now - began) * Self.reuseFactor, .seconds(300))
        latest.withLock { $0 = (reading, now + lifetime) }
        return reading
    }
}
