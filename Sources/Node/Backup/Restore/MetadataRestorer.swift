import Bytes
import ClusterMetadata
import ControlPlane
import Cryptography
import KafkaMessages
import KafkaProtocol
import LogMaintenance
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// A starting node's part in a restore: claims an incarnation, and has the saved metadata committed.
///
/// Every node does all of it, and each step takes effect once, so any node may crash at any time.
package struct MetadataRestorer: Sendable {
    private static let retryInterval = Nanoseconds.milliseconds(250)
    private static let progressInterval = Nanoseconds.milliseconds(100)
    /// Downloads that fail their checksum before the point counts as damaged.
    private static let damagedAttempts = 3
    /// Per command, unless one topic has more.
    private static let commandBytes = 1 << 20
    private static let partitionBytes = 64

    private enum Failure: Error {
        case temporary(String)
        case permanent(RestoreError)
    }

    private let settings: BrokerSettings
    private let nodes: [NodeID]
    private let defaultFactor: Int
    private let key: EncryptionKey?
    /// `nil` in a directory that was not prepared; the node still helps with a restore that has begun.
    private let file: RestoreFile?
    private let metadata: MetadataService
    private let published: PublishedImage
    private let leaders: LeaderTable
    private let clusterClock: ClusterClock
    private let bucket: Bucket
    private let saved: SavedClusterCache
    private let files: FileSystem
    private let worker: Worker
    private let logger = Logger("restore")

    /// `nil` on a node without an object store.
    package init?(
        _ settings: BrokerSettings,
        cluster: ClusterSettings?,
        file: RestoreFile?,
        storage: NodeObjectStorage?,
        saved: SavedClusterCache?,
        metadata: MetadataService,
        in localNode: LocalNode,
        dataDisk: DataDisk
    ) {
        guard let storage, let saved else { return nil }
        self.settings = settings
        nodes = cluster?.nodes.map(\.id) ?? [settings.nodeID]
        defaultFactor = Int(cluster?.defaultReplicationFactor ?? 1)
        self.file = file
        self.metadata = metadata
        self.saved = saved
        bucket = storage.bucket
        key = storage.settings.encryptionKey
        published = localNode.published
        leaders = localNode.leaders
        clusterClock = localNode.clusterClock
        files = dataDisk.files
        worker = dataDisk.segmentWriter
    }

    /// Returns once the topics are committed; the rest of the restore is followed in the background.
    package func run() async throws(RestoreError) {
        let (loop, image) = (metadata.loop, published.current)
        guard file != nil || image.isRestoring else { return }
        if image.isRestoring { CoverageMark.restoreResumed.hit() }
        let waiting = LastingCondition(clock: loop.clock)
        defer { waiting.ended { logger.info("the restore no longer waits", ["seconds": $0]) } }
        var damaged = 0
        while let point = try pendingPoint() {
            guard await metadata.fault == nil else {
                throw RestoreError("this node's replica of the metadata is offline")
            }
            do throws(Failure) {
                try await restoreMetadata(from: point, damaged: &damaged)
            } catch {
                switch error {
                case .permanent(let error):
                    // The others may have finished, and the point may have expired since.
                    if await metadata.isCurrent(), try pendingPoint() != nil { throw error }
                case .temporary(let reason):
                    waiting.holds(because: reason) {
                        logger.warning("the restore waits", ["reason": reason])
                    }
                }
                await loop.sleep(for: Self.retryInterval)
            }
        }
        Task.immediate(executorPreference: loop) { await finish() }
    }

    /// The point whose metadata is not committed yet.
    private func pendingPoint() throws(RestoreError) -> String? {
        guard let restore = published.current.restore else { return file?.point }
        if let file, file.point != restore.point {
            throw RestoreError(
                "the cluster is restored from recovery point \(restore.point), and this node was"
                    + " prepared for \(file.point). To join that cluster, delete"
                    + " \(RestoreFile.path(in: settings.dataDirectory)); or else empty all"
                    + " data directories, and prepare each with the same --point"
            )
        }
        return restore.stage == .metadata ? restore.point : nil
    }

    private func restoreMetadata(from point: String, damaged: inout Int) async throws(Failure) {
        let cluster: SavedCluster
        do {
            // Before the claim: a point that cannot be restored must leave nothing in the store.
            cluster = try await saved.cluster(of: point)
        } catch {
            if error.reason == .damaged { damaged += 1 }
            throw Self.failure(error, isPermanent: damaged >= Self.damagedAttempts)
        }
        clusterClock.restoredPointTime = cluster.point.time
        let users = try await users(of: cluster)
        guard published.current.restore != nil, let claim = published.current.bucketClaim else {
            return try await begin(cluster)
        }
        guard published.current.restore?.point == point else { return }
        bucket.adopt(claim)
        do {
            try await bucket.ownership.confirm()
            // A predecessor that still runs may have expired it.
            _ = try await saved.root(of: point)
        } catch {
            throw Self.failure(error, isPermanent: false)
        }
        try await commitSecurity(of: cluster, users: users)
        try await commitTopics(of: cluster)
    }

    /// `nil` if the cluster is restored without its users.
    private func users(of cluster: SavedCluster) async throws(Failure) -> [SecurityRecord]? {
        switch await worker.run({ cluster.users.contents(with: key) }) {
        case .records(let records): return records
        case .notSaved: return nil
        case .wrongKey: throw .permanent(.wrongKey(for: cluster.point.id))
        case .needsKey:
            // Only a node that was prepared without the key may end this stage without the users.
            guard file == nil else { return nil }
            throw .temporary("this node has no object.store.encryption.key.file for the users")
        }
    }

    private func commitSecurity(
        of cluster: SavedCluster,
        users: [SecurityRecord]?
    ) async throws(Failure) {
        let level = published.current.featureLevel
        for (_, values) in cluster.image.quotas.all {
            for (key, _) in values.all {
                do { try key.require(level) } catch { throw .temporary(error.message) }
            }
        }
        let commands = await worker.run {
            var records = users ?? []
            records += cluster.image.security.records
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .aclsNotRestored { records = users ?? [] }
            #endif
            return Self.commands(records.map { MetadataRecord.security($0) }) { $0.encoded().count }
        }
        for records in commands { try await write(.restoreConfigs(records)) }
        if users == nil {
            logger.warning(
                "the users are not restored; create them again, starting with bootstrap.user.file",
                ["users": "\(cluster.users.count)"]
            )
        }
        let policy = cluster.image.policies.cluster
        if policy != ClusterPolicy(), published.current.featureLevel >= .level3 {
            try await write(.restoreConfigs([.policy(.cluster(policy))]))
        }
        if let first = cluster.image.firstLevel, published.current.featureLevel >= .level6 {
            try await write(.restoreConfigs([.firstLevel(first)]))
        }
    }

    private static func failure(_ error: ObjectStoreError, isPermanent: Bool) -> Failure {
        guard isPermanent || error.reason == .notFound || error.reason == .notOwner else {
            return .temporary("\(error)")
        }
        return .permanent(
            RestoreError(
                "the restore has failed: \(error). Empty the new data directories, and"
                    + " run `chronik-server restore` again"
            )
        )
    }

    private func begin(_ cluster: SavedCluster) async throws(Failure) {
        guard let file else {
            preconditionFailure("a restore begins on a node that is not prepared")
        }
        // Replicas are placed once, so on all nodes.
        await published.wait(on: metadata.loop, nanoseconds: .seconds(2)) { image in
            image.featureLevel >= .level2 && nodes.allSatisfy { image.broker($0) != nil }
        }
        let image = published.current
        let missing = nodes.filter { image.broker($0) == nil }
        guard missing.isEmpty else { throw .temporary("nodes \(missing) have not registered yet") }
        guard image.featureLevel >= .level2 else {
            throw .temporary("feature level \(FeatureLevel.level2) is not finalized yet")
        }
        let claim = BucketClaim(
            incarnation: file.highestOwner + 1,
            token: await metadata.newTopicID()
        )
        let restore: ClusterRestore
        do {
            restore = try cluster.restore(as: claim.incarnation)
        } catch {
            throw .permanent(error)
        }
        try await write(.beginRestore(claim, restore))
        CoverageMark.restoreClaimed.hit()
    }

    private func commitTopics(of cluster: SavedCluster) async throws(Failure) {
        if let name = cluster.image.entityConfigs.clientMetrics.keys.first,
            let refusal = ConfigEntity.clientMetrics(name).refusal(
                at: published.current.featureLevel
            )
        {
            throw .temporary(refusal.message)
        }
        if !cluster.image.links.records.isEmpty,
            let refusal = LinkCommand.refusal(at: published.current.featureLevel)
        {
            throw .temporary(refusal.message)
        }
        let level = published.current.featureLevel
        if cluster.image.topic(SchemasTopic.name)?.holdsSchemas == true, level < .level3 {
            let failure = MetadataError(
                .invalidConfig,
                "the schema registry",
                needs: .level3,
                at: level
            )
            throw .temporary(failure.message)
        }
        if cluster.image.tables.count > 0, level < .level6 {
            throw .temporary(
                MetadataError(.invalidConfig, "a table", needs: .level6, at: level).message
            )
        }
        let configs = cluster.configRecords(staticConfigs: settings.brokerConfigs)
        for records in Self.commands(configs, bytes: { $0.encoded().count }) {
            try await write(.restoreConfigs(records))
        }
        let topics = cluster.topics(nodes: nodes.count, defaultFactor: defaultFactor)
        let commands = Self.commands(topics) { topic in
            topic.configs.reduce(512 + Self.partitionBytes * Int(topic.partitions)) {
                $0 + $1.key.utf8.count + ($1.value?.utf8.count ?? 0)
            }
        }
        for topics in commands { try await write(.restoreTopics(topics)) }
        try await write(.advanceRestore(to: .partitions))
        logger.info(
            "topics and configurations are restored",
            ["point": "\(cluster.point.id)", "topics": "\(topics.count)"]
        )
        reportUntiered(cluster.point.topics)
    }

    /// This node's own `log.remote.storage.enable` takes precedence over that of the old nodes.
    private func reportUntiered(_ topics: [RecoveryPoint.Topic]) {
        let image = published.current
        let untiered = topics.filter { saved in
            guard saved.isTiered, let topic = image.topic(saved.id) else { return false }
            return ConfigurationLookup(
                topic: topic.configs,
                on: settings.nodeID,
                in: image,
                staticBroker: settings.brokerConfigs
            ).effective.tiering.mode != .uploading
        }
        guard let first = untiered.first else { return }
        logger.warning(
            "restored topics that were tiered no longer upload; set log.remote.storage.enable as on"
                + " the old nodes",
            ["count": "\(untiered.count)", "first": first.name]
        )
    }

    /// Splits a list into those of one command each.
    private static func commands<Item>(_ items: [Item], bytes: (Item) -> Int) -> [[Item]] {
        var lists: [[Item]] = []
        var used = commandBytes
        for item in items {
            let size = bytes(item)
            if used + size > commandBytes {
                lists.append([])
                used = 0
            }
            lists[lists.count - 1].append(item)
            used += size
        }
        return lists
    }

    private func write(_ command: BucketCommand) async throws(Failure) {
        let response: MetadataResult
        do {
            response = try await metadata.write(MetadataCommand(.bucket(command)))
        } catch {
            throw .temporary(error.message)
        }
        guard case .refused(let outcome) = response else { return }
        let reason = MetadataError(outcome).message
        guard outcome.code != .brokerNotAvailable else { throw .temporary(reason) }
        throw .permanent(RestoreError("the restore has failed: \(reason)"))
    }

    // MARK: The end

    /// Commits the end of the restore once each partition has served, and then removes the file.
    private func finish() async {
        var group: UInt64 = 1
        while let restore = published.current.restore, restore.stage != .done {
            let image = published.current
            while restore.includes(group: group), hasServed(group, in: image) { group += 1 }
            if !restore.includes(group: group),
                (try? await write(.advanceRestore(to: .done))) != nil
            {
                continue
            }
            await metadata.loop.sleep(for: Self.progressInterval)
        }
        await saved.release()
        logger.info("the restore is done", ["point": published.current.restore?.point ?? ""])
        guard file != nil else { return }
        let path = RestoreFile.path(in: settings.dataDirectory)
        // If it stays, the next start removes it.
        await worker.run { [files] in try? files.remove(path) }
    }

    /// A leader is known here or reports itself to the metadata only once it serves.
    private func hasServed(_ group: UInt64, in image: MetadataImage) -> Bool {
        guard let partition = image.partition(ofGroup: group) else { return true }
        return partition.leadership.epoch >= 0 || leaders.epoch(of: group) != nil
    }
}
