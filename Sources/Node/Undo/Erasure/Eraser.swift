import Backup
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaWire
import LogMaintenance
import LogStorage
import NodeCore
import Partitions
import Platform

/// Deletes the files of tables.
package protocol TableErasure: Sendable {
    /// What the purge of an act still waits for; it is called on the metadata's leader.
    func awaited(by act: UndoAct) async -> [String]
}

/// Removes what is left of purged records from every disk and from the bucket.
///
/// The metadata's leader has each node's ``DiskEraser`` do its part, and then runs the
/// ``BucketEraser``. An act is erased once every node finds its disk clean after that.
package struct Eraser: NodeCallHandler {
    /// Each case of the request has its own type of response.
    private static let call = NodeCall(.erase, request: EraseRequest.layout, response: .rest)
    private static let callTimeout = Nanoseconds.seconds(2)

    private let cluster: ClusterState
    private let maintenance: [ShardMaintenance]
    private let staticConfigs: [String: String]
    private let disk: DiskEraser
    /// `nil` on a node without an object store.
    private let bucket: BucketEraser?
    private let tables: any TableErasure

    /// `isSettled`: whether the node has stopped every replica that its metadata no longer has.
    package init(
        cluster: ClusterState,
        maintenance: [ShardMaintenance],
        storage: NodeObjectStorage?,
        recoveryPoints: RecoveryPointService?,
        tables: any TableErasure,
        staticConfigs: [String: String],
        isSettled: @escaping @Sendable () async -> Bool,
        calls: NodeCallRouter
    ) {
        self.cluster = cluster
        self.maintenance = maintenance
        self.tables = tables
        self.staticConfigs = staticConfigs
        disk = DiskEraser(
            ErasedNode(cluster: cluster, maintenance: maintenance, isSettled: isSettled)
        )
        if let storage, let recoveryPoints {
            bucket = BucketEraser(storage, points: recoveryPoints, loop: cluster.loop)
        } else {
            bucket = nil
        }
        calls.register(self)
    }

    /// Returns sentences about what else a purge of the act would delete, or could not reach.
    func consequences(of act: UndoAct, isTiered: Bool) async -> [String] {
        var sentences: [String] = []
        if case .compaction = act.kind {
            sentences.append(
                "It erases the copy; '\(act.topic)' itself has superseded records until it is"
                    + " compacted, and so have its recovery points."
            )
        }
        sentences += await bucket?.consequences(of: [act], isTiered: isTiered) ?? []
        return sentences + (await survey(.survey(acts: [act.id])))
    }

    /// The same for acts that the purge itself would add.
    func consequences(ofPlanned acts: [UndoAct]) async -> [String] {
        let ofBucket = await bucket?.consequences(of: acts, isTiered: false) ?? []
        return ofBucket + (await survey(.surveyPlanned(acts)))
    }

    private func survey(_ request: EraseRequest) async -> [String] {
        await askAll(request).flatMap { node, response -> [String] in
            guard let remarks = response.flatMap({ try? Remarks(decoding: $0) }) else {
                return [
                    "Node \(node) does not respond; the purge ends once it is back, or removed."
                ]
            }
            return remarks.byAct.sorted { $0.key < $1.key }.flatMap(\.value).distinct { $0 }
        }
    }

    func isTiered(_ act: UndoAct) -> Bool { isTiered(act.holdingTopicID) }

    func isTiered(_ topicID: KafkaUUID) -> Bool {
        TieringEndRules(cluster.image).mayHaveObjects(topicID, staticBroker: staticConfigs)
    }

    /// Advances the erasure of acts that are being purged; any node may call it, at any time.
    ///
    /// - Returns: What is still awaited, such as "node 2 is down"; nothing once all is erased.
    func erase(_ acts: [UndoAct]) async -> [String] {
        let awaited = await eraseEach(acts)
        return acts.flatMap { awaited[$0.id] ?? [] }.distinct { $0 }
    }

    /// The same by act; one that is erased is left out.
    func eraseEach(_ acts: [UndoAct]) async -> [Int64: [String]] {
        let ids = acts.map(\.id)
        guard let leader = await cluster.metadataLeader(),
            let response = await ask(leader, .cluster(acts: ids), within: 2 * Self.callTimeout),
            let remarks = try? Remarks(decoding: response)
        else { return Remarks("the metadata's leader does not respond", for: ids).byAct }
        return remarks.byAct
    }

    private func eraseEverywhere(_ ids: [Int64]) async -> Remarks {
        let undo = cluster.image.undo
        var remarks = await eraseRecords(ids.filter { undo[$0]?.deletedTable == nil })
        for act in ids.compactMap({ undo[$0] }) {
            // A table is marked for erasure together with its act.
            let awaited =
                act.isPurging ? await tables.awaited(by: act) : ["the purge has not begun"]
            remarks.add(awaited, for: [act.id])
        }
        return remarks
    }

    private func eraseRecords(_ ids: [Int64]) async -> Remarks {
        guard !ids.isEmpty else { return Remarks() }
        let image = cluster.image
        // Read first: a replica may have downloaded records from an object before that was deleted.
        let erased = await bucket?.erasedActs(in: image.undo) ?? []
        var remarks = Remarks()
        for (node, response) in await askAll(.disk(acts: ids)) {
            let reason = cluster.isLive(node) ? "does not respond" : "is down"
            remarks.add(
                response.flatMap { try? Remarks(decoding: $0) }
                    ?? Remarks("node \(node) \(reason)", for: ids)
            )
        }
        // No node reports an act as erased unless this node knows the act.
        let due = ids.filter { remarks.byAct[$0] == nil && !erased.contains($0) }
            .compactMap { cluster.image.undo[$0] }
        if let bucket {
            do {
                let tiered = try await bucket.tieredActs(among: due)
                guard !tiered.isEmpty else { return remarks }
                let awaited = await bucket.erase(tiered) { await evacuateEverywhere($0) }
                remarks.add([awaited], for: tiered.map(\.id))
            } catch {
                let awaited = "the disks are erased, but the bucket cannot be searched: \(error)"
                remarks.add([awaited], for: due.map(\.id))
            }
        } else if image.bucketClaim != nil {
            remarks.add(
                ["node \(cluster.nodeID) leads the metadata; set its object.store.url"],
                for: due.filter(\.wasTiered).map(\.id)
            )
        }
        return remarks
    }

    private func evacuateEverywhere(_ objects: [ObjectName]) async -> Set<ObjectName>? {
        var used: Set<ObjectName> = []
        let layout = [ObjectName].layout.ignoringTrailingBytes
        for (_, response) in await askAll(.evacuate(objects)) {
            guard let response, let names = try? layout.decode(response) else { return nil }
            used.formUnion(names)
        }
        return used
    }

    // MARK: Calls between nodes

    package var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in await respond(to: request) }]
    }

    private func respond(to request: EraseRequest) async -> ByteSlice? {
        switch request {
        case .disk(let acts): return await disk.erase(acts).encoded()
        case .survey(let ids):
            return await disk.survey(ids.compactMap { cluster.image.undo[$0] }).encoded()
        case .surveyPlanned(let acts): return await disk.survey(acts).encoded()
        case .cluster(let acts):
            guard await cluster.metadataLeader() == cluster.nodeID else { return nil }
            return await eraseEverywhere(acts).encoded()
        case .evacuate(let objects):
            var used: Set<ObjectName> = []
            for loop in maintenance {
                used.formUnion(await loop.evacuate(Set(objects), on: loop.shard))
            }
            return used.sorted().encoded()
        }
    }

    /// The response of each node, by id; `nil` for one that gives none.
    private func askAll(_ request: EraseRequest) async -> [(node: NodeID, response: ByteSlice?)] {
        await disk.loop.mapInTasks(cluster.nodeIDs) { node in
            (node, await ask(node, request, within: Self.callTimeout))
        }
    }

    private func ask(
        _ node: NodeID,
        _ request: EraseRequest,
        within timeout: Nanoseconds
    ) async -> ByteSlice? {
        guard node != cluster.nodeID else { return await respond(to: request) }
        guard cluster.isLive(node) else { return nil }
        return try? await cluster.network?.send(Self.call, request, to: node, within: timeout)
    }
}
