import Backup
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import ObjectStorage
import Platform
import Simulator

/// Plays the operator who restores a cluster from a recovery point.
final class RestoreWorkload: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    enum Stage { case starting, readingOffsets, checked }

    private let world: ClusterWorld
    private let point: WrittenPoint
    private let offsets: [SavedState.GroupOffset]
    private let auditor: RetryingClient
    private(set) var stage = Stage.starting

    /// `nil` for the first cluster of a run.
    init?(in world: ClusterWorld) {
        guard let origin = world.origin else { return nil }
        self.world = world
        point = origin.point
        offsets = origin.state.offsets.filter { saved in
            world.topics.contains { $0.name == saved.topicPartition.topic }
        }
        auditor = RetryingClient(
            "restore-auditor",
            requestTimeout: SimulatedClient.timeout,
            in: world
        )
    }

    /// Runs `chronik-server restore` on each machine, some of which then lose their power.
    func prepareNodes() -> Bool {
        guard let bucket = world.bucket else { return false }
        for node in world.nodes {
            let machine = SimulatedPlatform(world.simulation, host: node.host, files: node.disk)
            let (id, isDone) = (point.root.id.description, Flag())
            Task(executorPreference: machine.loops[0]) { [world] in
                do {
                    _ = try await RestorePreparation.prepare(
                        "/data",
                        from: bucket.store,
                        point: id,
                        key: world.shape.security.map { _ in SecurityPlan.encryptionKey },
                        files: machine.files
                    )
                } catch {
                    world.report(.notConverged, "node \(node.id) is not prepared: \(error)")
                }
                isDone.isSet = true
            }
            if !world.simulation.run(for: .seconds(60), until: { isDone.isSet }) {
                world.report(.notConverged, "node \(node.id) is not prepared within 60 s")
            }
            if world.generator.chance(1, in: 3) { node.disk.cutPower() }
            machine.end()
        }
        return world.violations.isEmpty
    }

    func run() async {
        await checkTopics()
        stage = .readingOffsets
        await readOffsets()
        stage = .checked
    }

    /// Returns once a node serves, which must have the topics and configurations of the point.
    private func checkTopics() async {
        while !world.nodes.contains(where: \.isUp) {
            await auditor.client.pause(upTo: .milliseconds(20))
        }
        guard let image = world.nodes.first(where: \.isUp)?.image,
            let saved = try? await point.readMetadata()
        else { return world.report(.objectLost, "the metadata of \(point.root.id) cannot be read") }
        for topic in saved.sortedTopics where !topic.name.hasPrefix("__") {
            let restored = image.topic(topic.name)
            guard
                restored?.id != topic.id || restored?.configs != topic.configs
                    || restored?.partitions.count != topic.partitions.count
            else { continue }
            world.report(.topicLost, "\(topic.name) is not restored as the point has it")
        }
    }

    /// Asks for each saved offset as soon as possible; the history's rules judge the responses.
    private func readOffsets() async {
        for saved in offsets {
            while await auditor.stableOffset(group: saved.group, of: saved.topicPartition) == nil {
                await auditor.client.pause(upTo: .milliseconds(200))
            }
        }
    }
}
