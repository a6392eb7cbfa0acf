import Bytes
import ClusterMetadata
import Iceberg
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Parquet
import Partitions
import Platform
import Simulator
import Tables
import TestSupport
import Testing

@testable import Broker

/// Tables on whole nodes, with a simulated store.
struct TableWriterTests {
    private static let topic = TieredCluster.topic
    private static let keys = [
        "iceberg.mode": "key_value", "iceberg.target.lag.ms": "1000",
        "remote.storage.enable": "false",
    ]

    /// A minute stands for the hour of grace, as a second does for the default lag.
    private func makeCluster(
        _ count: Int = 1,
        partitions: Int32 = 1,
        sweepInterval: Nanoseconds = .seconds(10),
        _ configs: [String: String] = [:]
    ) throws -> TieredCluster {
        let cluster = try TieredCluster(count) {
            $0.tables.upkeep.graceMilliseconds = 60_000
            $0.tables.rollbackGraceMilliseconds = 300_000
            $0.tables.sweepInterval = sweepInterval
            $0.objectStorage?.recoveryIntervalMilliseconds = 30_000
            $0.objectStorage?.keptRecoveryPoints = 2
        }
        try cluster.nodes.eventually("level 6") {
            cluster.nodes.up.allSatisfy { $0.image.featureLevel >= .level6 }
        }
        try cluster.createTopic(partitions: partitions, Self.keys.merging(configs) { $1 })
        try cluster.wait("the first version") { cluster.table?.progress.head != nil }
        return cluster
    }

    @Test func `a day of commits on 100 partitions leaves few files, small metadata and no orphan`()
        throws
    {
        let (cluster, commits) = (try makeCluster(partitions: 100), sized(150, full: 1_440))
        var mostFiles: Int64 = 0
        for commit in 1...commits {
            try cluster.produceToAll(100)
            // Some attempts leave orphans.
            cluster.store.condition = commit % 50 == 0 ? .flaky(percent: 20) : .healthy
            try cluster.wait("commit \(commit)") {
                cluster.table?.progress.totals.rows == Int64(100 * commit)
            }
            mostFiles = max(mostFiles, cluster.table?.progress.totals.files ?? 0)
        }
        cluster.store.condition = .healthy
        cluster.run(seconds: 200)
        let (stored, reachable) = (cluster.tableObjects, try cluster.reachableKeys())
        let metadataBytes = stored.filter { !$0.key.hasPrefix("data/") }.values.reduce(0) {
            $0 + $1.count
        }
        #expect(mostFiles <= 32)
        #expect(metadataBytes < 1 << 20)
        expectEqual(Set(stored.keys), reachable)
        expectEqual(try cluster.storedRows(), 100 * commits)
    }

    @Test func `an idle table writes nothing, and in the end reads nothing`() throws {
        let cluster = try makeCluster()
        try cluster.produce(3)
        cluster.run(seconds: 200)
        let (revision, before) = (cluster.table?.progress.revision, cluster.tableObjects)
        // The table would fail if it read any of its files.
        cluster.store.objects = cluster.store.objects.filter { !$0.key.hasPrefix("tables/") }
        cluster.run(seconds: 100)
        expectEqual(cluster.tableObjects.count, 0)
        expectEqual(cluster.table?.progress.revision, revision)
        expectEqual(cluster.warnings, [])
        #expect(before.count > 0)
    }

    @Test func `retention waits on every replica while the store is down`() throws {
        let cluster = try makeCluster(3, ["retention.ms": "1000", "segment.bytes": "1024"])
        cluster.store.condition = .down
        try cluster.produce(60)
        try cluster.flush()
        cluster.run(seconds: 30)
        for machine in cluster.nodes.up {
            expectEqual(try cluster.on(machine.id) { $0.log.logStartOffset }, 0)
        }
        expectEqual(cluster.warnings, ["table_stalled"])

        cluster[try cluster.leader()].kill()
        cluster.store.condition = .healthy
        try cluster.wait("all rows") { cluster.table?.progress.totals.rows == 60 }
        try cluster.wait("retention") {
            try cluster.nodes.up.allSatisfy { try cluster.on($0.id) { $0.log.logStartOffset } > 0 }
        }
        expectEqual(cluster.warnings, [])
    }

    @Test func `an undo fills a gap that ends within a batch, before retention takes it`() throws {
        let cluster = try makeCluster(1, ["iceberg.target.lag.ms": "60000"])
        try cluster.produceToAll(1, records: 10)
        try cluster.nodes.truncate(Self.topic, before: 4)
        try cluster.wait("the rest", seconds: 90) { cluster.table?.progress.totals.rows == 6 }
        cluster.run(seconds: 2)
        expectEqual(
            cluster.table?.progress.gaps.map(\.sentence),
            ["offsets 0 to 3 of partition 0 were deleted before they were read"]
        )
        expectEqual(cluster.warnings, ["table_gap"])

        try cluster.nodes.undoHiding(unwrap(cluster.nodes.hidingActs().first))
        try cluster.wait("the gap", seconds: 90) { cluster.table?.progress.gaps == [] }
        expectEqual(try cluster.storedRows(), 10)
    }

    @Test
    func `a purge ends only when no node can write the table, and a late write is deleted too`()
        throws
    {
        let cluster = try makeCluster(3)
        try cluster.produce(5)
        try cluster.wait("the rows") { cluster.table?.progress.totals.rows == 5 }
        let (key, bytes) = try unwrap(cluster.store.objects.first { $0.key.hasSuffix(".parquet") })
        let act = try cluster.nodes.deleteAndKeep(Self.topic)
        try cluster.wait("it is hidden") {
            !cluster.tableObjects.keys.contains { $0.hasPrefix("metadata/") }
        }
        cluster[3].kill()
        try cluster.nodes.write(undo: .purge(act: act))
        cluster.run(seconds: 60)
        expectEqual(cluster.tableObjects.count, 0)
        expectEqual(cluster.table?.state, .erasing)

        try cluster.start([cluster[3]])
        try cluster.wait("the purge", seconds: 200) { cluster[1].image.undo[act] == nil }
        cluster.store.objects[key] = bytes
        try cluster.wait("the table is forgotten", seconds: 200) { cluster.table == nil }
        expectEqual(cluster.store.objects.keys.filter { $0.hasPrefix("tables/") }, [])
    }

    @Test func `rows that the log has lost are reported, also if its start has passed them`() throws
    {
        let cluster = try makeCluster(1, ["write.caching": "true"])
        try cluster.produce(1)
        cluster.run(seconds: 10)
        try cluster.produceToAll(1, records: 4)
        try cluster.wait("the rows") { cluster.table?.progress.totals.rows == 5 }
        cluster.store.condition = .down
        cluster[1].disk.cutPower()
        cluster[1].kill()
        try cluster.start([cluster[1]])
        try cluster.wait("the skipped offsets") {
            try cluster.on(cluster.leader()) { $0.log.logEndOffset } == 1_000_001
        }
        try cluster.nodes.truncate(Self.topic, before: -1)
        cluster.store.condition = .healthy
        try cluster.wait("the gaps") { cluster.table?.progress[0].next == 1_000_001 }
        expectEqual(
            cluster.table?.progress.gaps.filter { $0.cause == .diverged }.map { $0.start..<$0.end },
            [1..<5]
        )
    }

    /// Rounds begin at ticks, which these lags are no multiples of.
    @Test(arguments: ["1150", "5110"])
    func `a table whose writer keeps up is never overdue`(lag: String) throws {
        let cluster = try makeCluster(1, ["iceberg.target.lag.ms": lag])
        let reports = try unwrap(cluster[1].node).tables.reports
        cluster.run(seconds: 2)
        var delays: Set<Milliseconds?> = []
        for _ in 0..<60 {
            cluster.run(seconds: 1)
            let image = cluster[1].image
            let topic = try unwrap(image.topic(Self.topic))
            let found = try cluster.nodes.perform { _ in await reports.describe([topic], in: image)
            }
            delays.insert(found.first?.writer?.overdueMilliseconds)
        }
        expectEqual(delays, [0])
    }

    @Test func `a new writer counts the delay from the last commit`() throws {
        let cluster = try makeCluster(3)
        cluster.store.condition = .down
        try cluster.produce(1)
        cluster.run(seconds: 100)
        cluster[try cluster.leader()].kill()
        cluster.run(seconds: 20)
        let series = cluster.nodes.up.flatMap {
            $0.node?.metrics.prometheusText().split(separator: "\n") ?? []
        }
        func values(_ name: String) -> [Double] {
            series.filter { $0.hasPrefix(name + "{") }.compactMap {
                $0.split(separator: " ").last.flatMap { Double($0) }
            }
        }
        #expect(try unwrap(values("chronik_table_overdue_seconds").first) > 100)
        #expect(try unwrap(values("chronik_table_lag").first).isNaN)
    }

    @Test func `writers that last for less than a sweep's interval delete orphans too`() throws {
        let cluster = try makeCluster(sweepInterval: TableOptions().sweepInterval)
        let folder = "tables/\(try unwrap(cluster.table).folder)/"
        let orphan = folder + TableFile(version: 1, attempt: 7, checksum: 1).key
        cluster.store.objects[orphan] = ByteSlice("orphan")
        for _ in 0..<3 {
            cluster[1].kill()
            try cluster.start([cluster[1]])
            cluster.run(seconds: 300)
        }
        expectNil(cluster.store.objects[orphan])
    }

    @Test func `a sweep that has failed is repeated soon`() throws {
        let cluster = try makeCluster(sweepInterval: TableOptions().sweepInterval)
        cluster.store.condition = .down
        try cluster.wait("the warning", seconds: 200) { cluster.warnings == ["table_stalled"] }
        cluster.store.condition = .healthy
        try cluster.wait("its end", seconds: 120) { cluster.warnings.isEmpty }
    }

    @Test func `after a rollback all files stay for a while`() throws {
        let cluster = try makeCluster()
        try cluster.produce(1)
        try cluster.wait("the row") { cluster.table?.progress.totals.rows == 1 }
        let folder = "tables/\(try unwrap(cluster.table).folder)/"
        cluster[1].kill()
        // What the original of an old copy has written since.
        let later = folder + TableFile(version: 9, attempt: 7, checksum: 1).key
        let published = folder + PublishedMetadata.key(ofVersion: 9)
        for key in [later, published] { cluster.store.objects[key] = ByteSlice("later") }
        try cluster.start([cluster[1]])
        cluster.run(seconds: 250)
        #expect(cluster.store.objects[published] == nil)
        #expect(cluster.store.objects[later] != nil)
        try cluster.wait("the sweep", seconds: 300) { cluster.store.objects[later] == nil }
    }

    @Test func `a damaged file stops the table, and is not overwritten`() throws {
        let cluster = try makeCluster()
        let key = try unwrap(cluster.store.objects.keys.first { $0.hasSuffix(".list.avro") })
        let intact = try unwrap(
            cluster.store.objects.updateValue(ByteSlice("damaged"), forKey: key)
        )
        try cluster.produce(2)
        cluster.run(seconds: 15)
        expectEqual(cluster.warnings, ["table_stalled"])
        expectEqual(cluster.table?.progress.head?.number, 1)
        cluster.store.objects[key] = intact
        try cluster.wait("the rows") { cluster.table?.progress.totals.rows == 2 }
    }
}

extension TieredCluster {
    fileprivate var table: TopicTable? { nodes.up.first?.image.tables.all.first }

    fileprivate var warnings: [String] {
        nodes.up.flatMap { $0.node?.conditions.all ?? [] }.map(\.kind).filter {
            $0.hasPrefix("table_")
        }
    }

    /// By key within the table's folder.
    fileprivate var tableObjects: [String: ByteSlice] {
        let prefix = "tables/\(table?.folder ?? "")/"
        let pairs = store.objects.filter { $0.key.hasPrefix(prefix) }
        return Dictionary(
            uniqueKeysWithValues: pairs.map { (String($0.key.dropFirst(prefix.count)), $0.value) }
        )
    }

    /// One batch for each of the first partitions, which node 1 leads.
    fileprivate func produceToAll(_ partitions: Int32, records: Int = 1) throws {
        var request = ProduceRequest(ByteSlice(), to: Self.topic, 0)
        let (template, now) = (
            request.topicData[0].partitionData[0], nodes.simulation.clock.wallMilliseconds
        )
        request.topicData[0].partitionData = (0..<partitions).map { index in
            var data = template
            var builder = RecordBatchBuilder(baseTimestamp: 1_700_000_000_000)
            for _ in 0..<records {
                builder.append(
                    key: nil,
                    value: ByteSlice("\(now &* 2_654_435_761 &* Int64(index + 1))")
                )
            }
            (data.index, data.records) = (index, ByteRope(builder.finish().bytes))
            return data
        }
        let response = try nodes.ask(request, version: 9)
        try #require(response.responses[0].partitionResponses.allSatisfy { $0.errorCode == 0 })
    }

    /// What a reader finds from the hint on: the files of each snapshot, oldest first.
    private func snapshots() throws -> [(keys: [String], data: [DataFile])] {
        let objects = tableObjects
        let hint = String(
            decoding: try unwrap(objects[PublishedMetadata.hintKey]).array,
            as: UTF8.self
        )
        let json = try unwrap(objects[PublishedMetadata.key(ofVersion: unwrap(Int64(hint)))])
        return try TableMetadata(decoding: json).snapshots.map { snapshot in
            let manifests = try ManifestFile.list(decoding: unwrap(objects[snapshot.list.key]))
            let data = try manifests.flatMap {
                try Manifest(decoding: unwrap(objects[$0.file.key]), of: $0).files
            }
            return ([snapshot.list.key] + manifests.map(\.file.key) + data.map(\.key), data)
        }
    }

    fileprivate func reachableKeys() throws -> Set<String> {
        let head = try unwrap(table?.progress.head)
        let file = TableFile(version: head.number, attempt: head.attempt, checksum: head.checksum)
        let published = [PublishedMetadata.hintKey, PublishedMetadata.key(ofVersion: head.number)]
        return Set(try snapshots().flatMap(\.keys) + published + [file.key])
    }

    fileprivate func storedRows() throws -> Int {
        run(seconds: 1)
        let objects = tableObjects
        return try unwrap(snapshots().last).data.reduce(0) {
            $0 + (try ParquetFile(unwrap(objects[$1.key])).rows)
        }
    }
}
