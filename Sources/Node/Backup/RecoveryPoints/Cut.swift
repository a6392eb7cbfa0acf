import ClusterMetadata
import ControlPlane
import Coordination
import KafkaMessages
import KafkaProtocol
import LogMaintenance
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform
import RaftRuntime

/// Why an attempt gave no recovery point.
struct CutError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// One attempt of the metadata leader at a consistent cut, up to the root that describes it.
///
/// A node that fails a step is left out of the later ones. The cut is valid if the remaining nodes
/// vouch for every partition that may not be omitted, so a node that is down and leads nothing does
/// no harm.
actor Cut: LoopActor {
    struct Taken: Sendable {
        let point: RecoveryPoint
        /// The objects with the point's records, and the minimum size of each.
        let objects: [ObjectName: Int]
        let omitsPartitions: Bool
    }

    /// For uploads, which may have a backlog; the other steps have shorter timeouts of their own.
    private static let stepTimeout = Nanoseconds.seconds(3_600)
    private static let callTimeout = CutParticipant.responseTime + .seconds(1)

    nonisolated let loop: EventLoop
    private let id: CutID
    private let nodeID: NodeID
    private let sources: CutSession.Sources
    private let metadata: MetadataService
    private let participant: CutParticipant
    private let localNode: LocalNode
    private let omittable: OmittableTopics?
    /// The nodes that still take part, and the Raft groups that each last vouched for.
    private var nodes: [NodeID: [UInt64]]
    /// Why nodes were left out.
    private var exclusions: [String] = []

    init(
        _ id: CutID,
        sources: CutSession.Sources,
        metadata: MetadataService,
        participant: CutParticipant,
        omittable: OmittableTopics?
    ) {
        self.omittable = omittable
        self.id = id
        self.sources = sources
        self.metadata = metadata
        self.participant = participant
        loop = sources.cluster.loop
        nodeID = sources.cluster.nodeID
        localNode = sources.cluster.localNode
        nodes = (localNode.calls()?.livePeers ?? [:]).mapValues { _ in [] }
        nodes[nodeID] = []
    }

    /// Takes the cut and writes all of the point but its root.
    func take(_ plan: PointPlan, clusterID: String) async throws -> Taken {
        let everyone = nodes.keys.sorted()
        defer {
            Task(executorPreference: loop) {
                _ = await self.loop.mapInTasks(everyone) { await self.ask($0, .end) }
            }
        }
        // The collector judges by this time whether a restored cluster still reads our objects.
        let time = localNode.clusterClock.present
        let before = try await capture()
        let references = await perform(.writeParts)
        let confirmed = vouched
        var contents = PointContents()
        // Reading the parts back also shows that all nodes use the same bucket.
        for reference in references {
            let part = try await reference.read(from: sources.bucket.reader, on: sources.worker)
            contents = await sources.worker.run { [contents] in contents.adding(part) }
        }
        let after = try await currentImage()
        let omitted = try await requireAll(of: after) { [contents] topic, partition in
            // A transaction may have been committed by a coordinator that is newer than the hold.
            if topic.name == TransactionDriver.topic.rawValue {
                return confirmed.contains(partition.groupID)
            }
            // A new partition is restored empty, but captured records may name the first schemas.
            guard before.topics.groups[partition.groupID] != nil else { return !topic.holdsSchemas }
            return confirmed.contains(partition.groupID)
                && (topic.isInternal || contents.has(topic.id, partition.index))
        }
        precondition(
            omitted.isEmpty || omittable != nil,
            "cut \(id) must be whole, but omits \(omitted)"
        )
        for topicID in omitted { contents.markIncomplete(topicID) }
        var tablesAsOf: MetadataImage {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .pointHasLaterTables { return after }
            #endif
            return before
        }
        let writer = PartWriter(to: sources.bucket, on: sources.worker)
        let key = sources.storage.settings.encryptionKey
        var point = RecoveryPoint(
            id: plan.id,
            time: time,
            clusterID: clusterID,
            nodeCount: after.brokers.count,
            metadata: try await writer.write(
                TopicTables(after).withTables(of: tablesAsOf),
                key: key
            )
        )
        point.predecessors = plan.predecessors
        point.parts = references
        point.logDefaults = sources.staticConfigs.filter { $0.key.hasPrefix("log.") }
        (point.topics, point.keptTopics, point.highestEpoch) = await sources.worker.run {
            [contents] in
            (
                contents.topics(of: after), contents.topics(of: after, kept: true),
                contents.highestEpoch(in: after)
            )
        }
        return Taken(point: point, objects: contents.objects, omitsPartitions: !omitted.isEmpty)
    }

    /// The steps during which commits are held.
    ///
    /// - Returns: The metadata just before the partitions were captured.
    private func capture() async throws -> MetadataImage {
        await perform(.holdCommits)
        let held = vouched
        if let topic = sources.published.current.topic(TransactionDriver.topic.rawValue),
            let partition = topic.partitions.first(where: { !held.contains($0.groupID) })
        {
            throw uncovered("\(topic.name)-\(partition.index)")
        }
        // Offsets first: a consumer has committed none beyond what the logs have afterwards.
        await perform(.captureOffsets)
        let before = try await currentImage()
        await perform(.capturePartitions)
        await perform(.confirm)
        let confirmed = vouched
        // Avoids the uploads of a cut that cannot be valid.
        try await requireAll(of: sources.published.current) { _, partition in
            before.topics.groups[partition.groupID] == nil || confirmed.contains(partition.groupID)
        }
        CoverageMark.cutCaptured.hit()
        return before
    }

    private func currentImage() async throws -> MetadataImage {
        guard let image = try? await metadata.linearizableImage(), isLeading else {
            throw CutError("node \(nodeID) no longer leads the metadata")
        }
        guard !image.isRestoring else { throw CutError("the cluster is being restored") }
        return image
    }

    private var isLeading: Bool {
        localNode.leaders.epoch(of: MetadataPartition.groupID) == id.term
    }

    // MARK: Coverage

    private var vouched: Set<UInt64> { Set(nodes.values.joined()) }

    /// - Returns: The topics of the partitions that are omitted.
    @discardableResult
    private func requireAll(
        of image: MetadataImage,
        _ isCovered: @escaping @Sendable (MetadataImage.Topic, MetadataImage.Partition) -> Bool
    ) async throws -> [KafkaUUID] {
        let gaps = await sources.worker.run { [omittable] in
            CutCoverage(image).gaps(omitting: omittable, isCovered)
        }
        if let name = gaps.required { throw uncovered(name) }
        return gaps.omitted
    }

    private func uncovered(_ partition: String) -> CutError {
        guard exclusions.isEmpty else {
            return CutError("\(partition) is not in the cut; " + exclusions.joined(separator: "; "))
        }
        return CutError("\(partition) was new, or had no steady leader, during the cut")
    }

    // MARK: Steps

    /// - Returns: The parts that the step has written.
    @discardableResult
    private func perform(_ step: CutRequest.Step) async -> [PartReference] {
        var written: [PartReference] = []
        let asked = nodes.keys.sorted()
        let responses = await loop.mapInTasks(asked) { await self.complete(step, on: $0) }
        for (node, response) in zip(asked, responses) {
            var reason = "it did not finish in time"
            switch response {
            case .done(let groups, let parts):
                if step == .holdCommits || step == .confirm { nodes[node] = groups }
                written += parts
                continue
            case .failed(let stated): reason = stated
            case .running: break
            }
            nodes[node] = nil
            exclusions.append("node \(node): \(reason)")
        }
        return written
    }

    private func complete(_ step: CutRequest.Step, on node: NodeID) async -> CutResponse {
        let deadline = loop.clock.monotonic + Self.stepTimeout
        var response = CutResponse.running
        while response == .running, isLeading, loop.clock.monotonic < deadline {
            response = await ask(node, step)
        }
        return response
    }

    private func ask(_ node: NodeID, _ step: CutRequest.Step) async -> CutResponse {
        let request = CutRequest(cut: id, step: step)
        guard node != nodeID else { return await participant.serve(request) }
        guard let calls = localNode.calls() else { return .failed("it cannot be reached") }
        do {
            let call = RecoveryPointService.cutCall
            return try await calls.send(call, request, to: node, within: Self.callTimeout)
        } catch {
            guard case .failed(let cause) = error else {
                return .failed("its response is malformed")
            }
            guard cause == .refused else { return .failed("it did not respond (\(cause))") }
            return .failed("it is starting or stopping, or has no object.store.url")
        }
    }
}
