import Admin
import Backup
import ClusterMetadata
import KafkaWire
import LogMaintenance
import LogStorage
import NodeCore
import ObjectStorage
import Platform

/// On the metadata's leader, erases purged records from the bucket, a step with each request.
///
/// It deletes nothing itself: objects go with the collection after a recovery point, once no
/// partition and no kept point names them. Every disk must be erased before, so that no later
/// upload has the records.
///
/// | stage | does |
/// |---|---|
/// | searching | lists the bucket, takes a point, and finds the ``SuspectObjects`` |
/// | evacuating | has the leaders copy what they still need out of those |
/// | collecting | takes a point that does not keep the points which name them, and lists again |
actor BucketEraser: LoopActor {
    /// Asks all nodes to evacuate objects; returns those in use, or `nil` if one does not respond.
    typealias Evacuation = @Sendable ([ObjectName]) async -> Set<ObjectName>?

    private enum Stage {
        case searching
        case evacuating(SuspectObjects, pending: [ObjectName])
        case collecting(SuspectObjects)
    }

    private struct Pass {
        let acts: [UndoAct]
        var stage = Stage.searching
        var failures = 0
        var retryAt = MonotonicTime.min
        var awaited = "the bucket is being searched"
    }

    private struct Obstacle: Error, CustomStringConvertible {
        let description: String
    }

    private static let objectsPerCall = 8_192
    /// Each further point would push an older one out, so later attempts use the regular ones.
    private static let maxFailuresWithPoints = 3

    nonisolated let loop: EventLoop
    private let storage: NodeObjectStorage
    private let points: RecoveryPointService
    private var erased: Set<Int64> = []
    private var pass: Pass?
    private var isStepping = false

    init(_ storage: NodeObjectStorage, points: RecoveryPointService, loop: EventLoop) {
        self.storage = storage
        self.points = points
        self.loop = loop
    }

    private var bucket: Bucket { storage.bucket }

    /// Returns the acts that are erased from the bucket, and forgets any that `undo` no longer has.
    func erasedActs(in undo: UndoState) -> Set<Int64> {
        erased = erased.filter { undo[$0] != nil }
        return erased
    }

    /// The acts whose records may be in the bucket; the others count as erased from now on.
    ///
    /// - Throws: If the store fails: only its recovery points show that a topic was never tiered.
    func tieredActs(among acts: [UndoAct]) async throws(ObjectStoreError) -> [UndoAct] {
        let known = Set(pass?.acts.map(\.id) ?? [])
        let others = acts.filter { !$0.wasTiered && !known.contains($0.id) }
        guard !others.isEmpty else { return acts }
        // A partition without a leader could not report its objects.
        if let failure = bucket.failure { throw failure }
        let roots = try await bucket.intactPoints()
        erased.formUnion(others.filter { !roots.haveRecords(of: $0.holdingTopicID) }.map(\.id))
        return acts.filter { !erased.contains($0.id) }
    }

    /// Begins the next step for tiered acts that no disk holds any more; returns what is awaited.
    func erase(_ acts: [UndoAct], evacuate: @escaping Evacuation) -> String {
        let due = acts.filter { !erased.contains($0.id) }
        guard !isStepping, !due.isEmpty else {
            return pass?.awaited ?? "the disks are checked again"
        }
        var next = Pass(acts: due)
        if let pass, Set(pass.acts.map(\.id)).isSuperset(of: due.map(\.id)) { next = pass }
        pass = next
        guard loop.clock.monotonic >= next.retryAt else { return next.awaited }
        isStepping = true
        Task(executorPreference: loop) { [next] in await self.advance(next, evacuate) }
        return next.awaited
    }

    private func advance(_ current: Pass, _ evacuate: Evacuation) async {
        let next = await step(current, evacuate)
        precondition(
            pass?.acts.map(\.id) == current.acts.map(\.id),
            "the pass of acts \(current.acts.map(\.id)) was replaced during its step"
        )
        pass = next
        if pass == nil { erased.formUnion(current.acts.map(\.id)) }
        isStepping = false
    }

    /// `nil` once the pass is done.
    private func step(_ before: Pass, _ evacuate: Evacuation) async -> Pass? {
        var pass = before
        do {
            switch pass.stage {
            case .searching:
                guard let suspects = try await search(for: pass.acts) else { return nil }
                pass.failures = 0
                pass.stage = .evacuating(suspects, pending: suspects.names.sorted())
                pass.awaited = Self.copying(suspects.names.count)
            case .evacuating(let suspects, let pending):
                guard let used = await evacuate(Array(pending.prefix(Self.objectsPerCall))) else {
                    return pass
                }
                let left = used.sorted() + pending.dropFirst(Self.objectsPerCall)
                // A copy that a partition refuses is made again with each call.
                if left.count == pending.count {
                    pass.retryAt = loop.clock.monotonic + .seconds(1)
                }
                pass.stage =
                    left.isEmpty ? .collecting(suspects) : .evacuating(suspects, pending: left)
                pass.awaited =
                    left.isEmpty ? "a recovery point is being taken" : Self.copying(left.count)
            case .collecting(var suspects):
                guard bucket.ownership.deletionScope != .nothing else {
                    pass.awaited = "the metadata's leader deletes no objects just after a restart"
                    return pass
                }
                await points.expirePoints(naming: suspects)
                if pass.failures < Self.maxFailuresWithPoints { _ = try await takePoint() }
                try await suspects.update(from: bucket)
                guard let first = suspects.names.min() else {
                    await points.expirePoints(naming: nil)
                    return nil
                }
                // A partition without a leader may have missed the evacuation.
                pass.stage = .evacuating(suspects, pending: suspects.names.sorted())
                throw Obstacle(
                    description: "it still has \(counted(suspects.names.count, "object")),"
                        + " such as \(bucket.reader.url)/\(first.key); \(await reason(for: first))"
                )
            }
        } catch {
            let interval = storage.settings.recoveryIntervalMilliseconds.inNanoseconds
            let backoff = min(.seconds(1) << min(3 * pass.failures, 20), interval)
            pass.failures += 1
            pass.retryAt = loop.clock.monotonic + backoff
            pass.awaited = "the bucket is not erased yet: \(error)"
        }
        return pass
    }

    private static func copying(_ count: Int) -> String {
        "other records are being copied out of up to \(counted(count, "object"))"
    }

    /// `nil` if no object can hold the records.
    private func search(for acts: [UndoAct]) async throws -> SuspectObjects? {
        let listed = try await SuspectObjects.list(in: bucket)
        let suspects = try await SuspectObjects(
            among: listed,
            of: Set(acts.map(PurgedTopic.init)),
            newest: try await RecoveryPoint.read(try await takePoint(), from: bucket.reader),
            in: bucket,
            decodingOn: storage.uploadWorker
        )
        return suspects.names.isEmpty ? nil : suspects
    }

    /// Returns after the point's collection.
    private func takePoint() async throws -> RecoveryPointID {
        switch await points.takePoint() {
        case .written(let summary):
            await points.waitForCollection()
            guard let id = RecoveryPointID(summary.id) else {
                throw Obstacle(description: "the recovery point has the id '\(summary.id)'")
            }
            return id
        case .failed(let reason): throw Obstacle(description: reason)
        case .noStore: throw Obstacle(description: "the node has no object store")
        }
    }

    private func reason(for object: ObjectName) async -> String {
        if let failure = await points.issues().first { return failure }
        if object.incarnation != bucket.claim?.incarnation,
            (try? await bucket.ownership.confirm())?.isProvisional == true
        {
            return "a restored cluster deletes none of its predecessor's objects until"
                + " `chronik backup take-over`"
        }
        let others =
            "a partition without a leader, or a cluster restored from this one, may need it"
        guard bucket.ownership.deletionScope == .accountedFor else { return others }
        return "after a restart, objects that no recovery point accounts for are deleted only after"
            + " object.store.takeover.silence.ms; or \(others)"
    }

    // MARK: Plans

    /// Describes the effect of a purge of the acts on the bucket.
    func consequences(of acts: [UndoAct], isTiered: Bool) async -> [String] {
        do throws(ObjectStoreError) {
            let roots = try await bucket.intactPoints()
            let tiered = acts.filter {
                isTiered || $0.wasTiered || roots.haveRecords(of: $0.holdingTopicID)
            }
            guard !tiered.isEmpty else {
                return bucket.failure.map { [Self.waitsForStore($0)] } ?? []
            }
            let older = try await SuspectObjects.points(
                roots,
                olderThan: Set(tiered.map(PurgedTopic.init)),
                in: bucket
            )
            var sentences = [
                "It writes two recovery points, and deletes up to \(roots.count - older.count) of"
                    + " the \(roots.count) that exist, because they may hold these records; no"
                    + " topic can then be restored from those."
            ]
            if try await bucket.ownership.confirm().isProvisional {
                sentences.append(
                    "This cluster was restored, and cannot delete its predecessor's objects until"
                        + " `chronik backup take-over`."
                )
            }
            if let failure = bucket.failure { sentences.append(Self.waitsForStore(failure)) }
            return sentences
        } catch {
            var sentences: [String] = []
            if isTiered || acts.contains(where: \.wasTiered) {
                sentences.append(
                    "It deletes recovery points, which cannot be counted now: \(error)"
                )
            }
            return sentences + [Self.waitsForStore(error)]
        }
    }

    private static func waitsForStore(_ failure: ObjectStoreError) -> String {
        "It erases the disks now, and ends only once the object store works again and the bucket has"
            + " been searched: \(failure)"
    }
}

extension PurgedTopic {
    /// No recovery point is known to be older than a topic whose id is forgotten.
    fileprivate init(_ act: UndoAct) {
        self.init(id: act.holdingTopicID, act: act.erasesByName ? 0 : act.id)
    }
}

extension [RecoveryPoint] {
    fileprivate func haveRecords(of topicID: KafkaUUID) -> Bool {
        contains { ($0.topics + $0.keptTopics).contains { $0.id == topicID && $0.byteCount > 0 } }
    }
}
