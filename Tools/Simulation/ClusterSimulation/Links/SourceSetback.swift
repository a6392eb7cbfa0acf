import Admin
import Backup
import Broker
import KafkaHistory
import KafkaProtocol
import ObjectStorage
import Operations
import Platform
import Simulator

/// Takes a link's source back to a backup, and gives it other records at the offsets that it lost.
final class SourceSetback: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    typealias Stuck = LinkSite.Stuck

    private enum Saved {
        case disks([SimulatedFileSystem])
        case point(String, any ObjectStore)
    }

    private static let maxBatchRecords: Int64 = 300

    private let source: LinkSite
    private let saved: Saved

    private var world: ClusterWorld { source.world }

    /// Takes the backup, while the clients go on.
    init(backingUp source: LinkSite) throws(Stuck) {
        self.source = source
        let world = source.world
        if let store = world.shape.backupStore {
            saved = .point(try Self.takePoint(of: source), store)
        } else {
            // The elections after this start and those after the setback use the same terms.
            for node in world.nodes { node.kill() }
            saved = .disks(world.nodes.map { $0.disk.copy() })
            try source.bringUp()
        }
        world.narrate("the backup is taken")
    }

    private static func takePoint(of source: LinkSite) throws(Stuck) -> String {
        final class Response: @unchecked Sendable { var point: String? }
        let (response, node) = (Response(), source.world.nodes[0])
        let isAsked = Flag()
        try source.wait("a recovery point is written") {
            guard !isAsked.isSet, let admin = node.node?.admin, let loop = node.platform?.loops[0]
            else { return response.point != nil }
            isAsked.isSet = true
            Task(executorPreference: loop) {
                if case .written(let summary) = await admin.takeRecoveryPoint() {
                    return response.point = summary.id
                }
                await loop.sleep(nanoseconds: .milliseconds(200))
                isAsked.isSet = false
            }
            return false
        }
        return response.point ?? ""
    }

    /// The source's clients must have stopped.
    func goBack() throws(Stuck) {
        world.narrate("the source goes back to its backup")
        for node in world.nodes { node.kill() }
        world.forgetElections()
        switch saved {
        case .disks(let copies):
            for (node, copy) in zip(world.nodes, copies) { node.disk.exchangeContents(with: copy) }
            CoverageMark.sourceRolledBack.hit()
        case .point(let id, let store):
            for node in world.nodes { try prepare(node, for: id, from: store) }
            CoverageMark.sourceRestored.hit()
        }
        try source.bringUp()
    }

    private func prepare(
        _ node: SimulatedNode,
        for point: String,
        from store: any ObjectStore
    ) throws(Stuck) {
        node.disk.replace()
        let machine = SimulatedPlatform(world.simulation, host: node.host, files: node.disk)
        defer { machine.end() }
        let result = machine.run(for: .seconds(60)) {
            _ = try await RestorePreparation.prepare(
                "/data",
                from: store,
                point: point,
                files: machine.files
            )
        }
        if case .success? = result { return }
        world.report(.notConverged, "node \(node.id) is not prepared: \(result.debugDescription)")
        throw Stuck()
    }

    /// Most logs get a batch boundary at their mirror's end, so that a fetch there fits.
    func writeOtherRecords(to partitions: [TopicPartition], past mirror: LinkSite) async {
        let (theirs, ours) = (
            SiteReader("after-setback", in: world), SiteReader("lag", in: mirror.world)
        )
        for partition in partitions where theirs.client.generator.chance(3, in: 4) {
            let goal = await ours.retry { await ours.end(of: partition) }
            var end = await theirs.retry { await theirs.end(of: partition) }
            while end <= goal {
                await theirs.write(min(max(1, goal - end), Self.maxBatchRecords), to: partition)
                end = await theirs.retry { await theirs.end(of: partition) }
            }
        }
    }
}
