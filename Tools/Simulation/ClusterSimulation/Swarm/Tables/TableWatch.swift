import Broker
import Bytes
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import LogStorage
import ObjectStorage
import Operations
import Platform
import Simulator
import Tables

/// Checks what must hold for a cluster's tables at any time, also during faults.
///
/// Invariant: `metadata/` has only committed versions, and no file is missing that a head or a kept
/// recovery point names.
final class TableWatch: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private enum State {
        case watching
        /// The cluster is destroyed, and its successor must leave these objects alone.
        case restoring([String: ByteSlice])
    }

    private static let interval = Int64.milliseconds(250)

    let files: TableFiles
    /// By folder, the latest state that any node has had of a table.
    private(set) var tables: [String: TopicTable] = [:]
    /// The topics for which a purge has begun, whose plan says that points lose their tables.
    var purgedTopics: Set<String> = []
    private unowned let site: SwarmSite
    private var state = State.watching
    /// By folder and number.
    private var versions: [String: [Int64: TableVersion]] = [:]
    /// Of all committed metadata files, also those from before a restore.
    private var checksums: Set<UInt32> = []
    private var pointTables: [RecoveryPointID: [TopicTable]] = [:]

    init(of site: SwarmSite) { (self.site, files) = (site, TableFiles(of: site)) }

    func run() async {
        while true {
            await site.client.loop.sleep(nanoseconds: Self.interval)
            await readPoints()
            check()
        }
    }

    /// A writer's node shows each version at one of these marks, however fast the next one follows.
    func met(_ mark: CoverageMark) {
        guard mark == .tableFilesWritten || mark == .tableCommitted,
            site.world.nodes.contains(where: \.isInTurn), case .watching = state
        else { return }
        sample()
        if mark == .tableFilesWritten { checkPublished(among: files.keys) }
    }

    func sample() {
        let seen = site.world.nodes.flatMap(\.newestImage.tables.all)
        for table in seen where tables[table.folder]?.keepsRows != false {
            let known = tables[table.folder]?.progress.revision ?? 0
            if table.progress.revision >= known || !table.keepsRows { tables[table.folder] = table }
            guard let head = table.progress.head else { continue }
            let other = versions[table.folder, default: [:]].updateValue(head, forKey: head.number)
            if let other, other != head {
                site.world.report(.tableDiffers, "\(table.folder) has two versions \(head.number)")
            }
        }
        checksums.formUnion(seen.compactMap(\.progress.head?.checksum))
        // A later table may get the folder of one that is forgotten.
        for (folder, table) in tables
        where !table.keepsRows && !seen.contains(where: { $0.folder == folder }) {
            (tables[folder], versions[folder]) = (nil, nil)
        }
    }

    private func check() {
        if case .restoring(let before) = state {
            if !hasTakenOver, objects != before {
                site.world.report(
                    .notOwner,
                    "a restored cluster changes tables before its takeover"
                )
            }
            return
        }
        sample()
        let keys = files.keys
        checkPublished(among: keys)
        for (_, table) in tables.sorted(by: { $0.key < $1.key }) {
            check(table, of: "the cluster", among: keys)
        }
        for id in keptPoints {
            for table in pointTables[id] ?? [] where !purgedTopics.contains(table.topic) {
                check(table, of: "recovery point \(id)", among: keys)
            }
        }
    }

    private func checkPublished(among keys: Set<String>) {
        for key in keys.filter({ TableFiles.published($0) != nil }).sorted() {
            let checksum = try? files.read(key).withUnsafeBytes { CRC32C.checksum($0) }
            guard checksum.map(checksums.contains) != true else { continue }
            site.world.report(.tableDiffers, "\(key) is not a committed version")
        }
    }

    private func check(_ table: TopicTable, of owner: String, among keys: Set<String>) {
        guard let head = table.progress.head else { return }
        var flaw: String?
        do {
            let needed = try files.needed(by: head, in: table.folder)
            flaw = needed.subtracting(keys).min().map { "\($0) is missing" }
        } catch {
            flaw = "\(error)"
        }
        if let flaw {
            site.world.report(.objectLost, "version \(head.number) of \(owner): \(flaw)")
        }
    }

    // MARK: Recovery points

    /// The newest and its predecessors, also those that a restore has passed over.
    private var keptPoints: [RecoveryPointID] {
        guard let objects = site.store?.objects,
            let newest = objects.keys.compactMap(RecoveryPointID.init(key:)).max(),
            let root = try? objects[newest.key].map(RecoveryPoint.init(decoding:))
        else { return [] }
        return root.predecessors + [newest]
    }

    private func readPoints() async {
        guard let objects = site.store?.objects else { return }
        for (key, bytes) in objects.filter({ RecoveryPointID(key: $0.key) != nil })
            .sorted(by: { $0.key < $1.key })
        {
            guard let id = RecoveryPointID(key: key), pointTables[id] == nil,
                let root = try? RecoveryPoint(decoding: bytes),
                let point = try? WrittenPoint(root, in: objects, requestedAt: 0, writtenAt: 0),
                let image = try? await point.readMetadata()
            else { continue }
            let restorable = image.tables.all.filter {
                TopicTables(image).publishedHead(of: $0) != nil
            }
            pointTables[id] = restorable
            for table in restorable { checkNotAhead(table, of: point) }
        }
    }

    private func checkNotAhead(_ table: TopicTable, of point: WrittenPoint) {
        guard let topic = point.root.topics.first(where: { $0.id == table.topicID }),
            topic.isTiered, site.tables?.mayHaveDiverged == false
        else { return }
        CoverageMark.tablePointChecked.hit()
        for (partition, manifest) in point.manifests.sorted(by: { $0.key < $1.key })
        where partition.topic == topic.name {
            let (next, end) = (
                table.progress[partition.partition].next, manifest.offsets.upperBound
            )
            guard next > end else { continue }
            site.world.report(
                .tableDiffers,
                "recovery point \(point.root.id) has \(partition) up to \(end), its table to \(next)"
            )
        }
    }

    // MARK: A restore

    private var objects: [String: ByteSlice] {
        site.store?.objects.filter { $0.key.hasPrefix("tables/") } ?? [:]
    }

    private var hasTakenOver: Bool { site.store?.objects[Bucket.ownerKey(2)] != nil }

    /// Call it once the cluster is destroyed.
    func beginRestore() async {
        sample()
        await site.client.loop.sleep(nanoseconds: StoreFaults.longestDelay)
        (state, tables, versions) = (.restoring(objects), [:], [:])
    }

    /// Gives the restored cluster's writers time to go wrong, and then takes the bucket over.
    func endRestore() async throws(Abandoned) {
        await site.client.pause(upTo: .seconds(3))
        check()
        if !hasTakenOver { CoverageMark.tableRestoreChecked.hit() }
        state = .watching
        try await site.eventually {
            _ = await site.calls.call { await $0.admin.takeOverBucket() }
            return hasTakenOver ? nil : "the bucket is not taken over"
        }
    }
}
