import Admin
import ControlPlane
import KafkaMessages
import KafkaProtocol
import LogMaintenance
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// Downloads and checks all that a recovery point names, in short steps.
///
/// A step begins at a position among the point's objects, so any node can take the next one.
package actor PointVerifier: LoopActor {
    private struct Object: Sendable {
        let name: ObjectName
        var uses: [(partition: TopicPartition, extent: RemoteExtent)] = []

        var byteCount: Int { uses.reduce(0) { $0 + $1.extent.byteCount } }
    }

    private static let stepTime = Nanoseconds.seconds(2)
    private static let objectsPerStep = 256
    private static let objectsInFlight = 4
    private static let cacheLifetime = Nanoseconds.seconds(60)

    package nonisolated let loop: EventLoop
    private let sources: CutSession.Sources
    /// Saves the next step from reading the point's parts again.
    private var cached: (point: RecoveryPoint, objects: [Object])?
    private var cacheTimer: LoopTimer?
    private var isRunning = false

    init(_ sources: CutSession.Sources) {
        self.sources = sources
        loop = sources.cluster.loop
    }

    private nonisolated var source: any ObjectSource { sources.bucket.reader }

    package func verify(_ name: String, from position: Int) async -> VerificationOutcome {
        guard let id = RecoveryPointID(name) else { return .unknownPoint }
        guard !isRunning else { return .failed(reason: "this node is verifying a point already") }
        isRunning = true
        cacheTimer?.cancel()
        defer {
            isRunning = false
            cacheTimer = loop.schedule(in: Self.cacheLifetime) { [weak self] in
                self?.onLoop { $0.cached = nil }
            }
        }
        do throws(ObjectStoreError) {
            let step = try await step(of: id, from: position)
            // The objects of a point that has expired meanwhile are rightly gone.
            if !step.defects.isEmpty, try await !RecoveryPoint.list(in: source).contains(id) {
                return .unknownPoint
            }
            return .checked(step)
        } catch {
            return .failed(reason: "\(error)")
        }
    }

    private func step(
        of id: RecoveryPointID,
        from position: Int
    ) async throws(ObjectStoreError) -> VerificationStep {
        var step = VerificationStep()
        let objects: [Object]
        do {
            if position == 0 { cached = nil }
            let contents = try await contents(of: id)
            (cached, objects) = (contents, contents.objects)
            step.point = RecoveryPointSummary(contents.point)
        } catch {
            guard error.concernsObject else { throw error }
            step.defects = [.init(error: "\(error)", records: [])]
            return step
        }
        let deadline = loop.clock.monotonic + Self.stepTime
        var due = objects.dropFirst(position).prefix(Self.objectsPerStep)
        var lost: Set<ObjectName> = []
        repeat {
            let round = Array(due.prefix(Self.objectsInFlight))
            due = due.dropFirst(round.count)
            let errors = await loop.mapInTasks(round) { await self.check($0) }
            for (object, error) in zip(round, errors) {
                step.objects += 1
                step.byteCount += object.byteCount
                guard let error else { continue }
                guard error.concernsObject else { throw error }
                lost.insert(object.name)
                step.defects.append(.init(error: "\(error)", records: Self.records(in: object)))
            }
        } while !due.isEmpty && loop.clock.monotonic < deadline
        if !lost.isEmpty { await sources.lostObjects.send(lost) }
        if position + step.objects < objects.count { step.next = position + step.objects }
        return step
    }

    private func check(_ object: Object) async -> ObjectStoreError? {
        do {
            _ = try await source.batches(
                ofWhole: object.uses.map(\.extent),
                checkedOn: sources.worker
            )
            return nil
        } catch {
            return error
        }
    }

    private static func records(in object: Object) -> [VerificationStep.Records] {
        object.uses.map { id, extent in
            let offsets = extent.offsets.lowerBound.rawValue..<extent.offsets.upperBound.rawValue
            return .init(topic: id.topic, partition: id.partition, offsets: offsets)
        }
    }

    /// Checks the root, the metadata and the parts.
    private func contents(
        of id: RecoveryPointID
    ) async throws(ObjectStoreError) -> (point: RecoveryPoint, objects: [Object]) {
        if let cached, cached.point.id == id { return cached }
        let point = try await RecoveryPoint.read(id, from: source)
        _ = try await point.readMetadata(from: source)
        var partitions: [RecoveryPart.Partition] = []
        for part in point.parts {
            partitions += try await part.read(from: source, on: sources.worker).partitions
        }
        return (
            point,
            await sources.worker.run { [partitions] in Self.objects(of: partitions, in: point) }
        )
    }

    private static func objects(
        of partitions: [RecoveryPart.Partition],
        in point: RecoveryPoint
    ) -> [Object] {
        let topics = Dictionary(point.topics.map { ($0.id, $0.name) }) { first, _ in first }
        var objects: [ObjectName: Object] = [:]
        for partition in partitions {
            guard let topic = topics[partition.topicID] else { continue }
            let id = TopicPartition(topic: topic, partition: partition.index)
            for extent in partition.manifest.extents {
                guard let name = extent.content?.object else { continue }
                objects[name, default: Object(name: name)].uses.append((id, extent))
            }
        }
        return objects.values.sorted { $0.name < $1.name }
    }
}
