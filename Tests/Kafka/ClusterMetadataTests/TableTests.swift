import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

/// The controller's part in a table: its keys, its commits, and its deletion.
struct TableTests {
    private static let topic = "web.clicks"
    private static let id = Cluster.id(1)
    private static let folder = "web_clicks-000000000000709d"

    private var cluster = Self.cluster()

    private static func cluster(hasStore: Bool = true, at level: FeatureLevel = .level6) -> Cluster
    {
        var cluster = Cluster()
        var image = cluster.image
        image.replay(.featureLevel(level))
        image.replay(.brokerConfig(key: "undo.retention.ms", value: "1000"))
        cluster.controller = MetadataController(
            settings: .init(nodeID: 1, hasObjectStore: hasStore),
            committed: image
        )
        cluster.create(topic)
        return cluster
    }

    private var table: TopicTable? { cluster.image.tables[Self.folder] }

    @discardableResult
    private mutating func set(_ value: String, key: String = "iceberg.mode") -> String {
        cluster.run(
            .alterTopicConfigs(topic: Self.topic, [.init(key, .set(value))], validateOnly: false)
        ).text
    }

    private mutating func create() {
        set("key_value")
        cluster.run(.table(.create(topicID: Self.id, node: nil, positions: [.zero])))
    }

    @discardableResult
    private mutating func commit(revision: Int64, version: Int64, attempt: Int64 = 1) -> ErrorCode?
    {
        var progress = TableProgress(positions: [.zero])
        progress.revision = revision
        progress.head = TableVersion(number: version, attempt: attempt, checksum: 0, time: 0)
        return cluster.run(.table(.commit(folder: Self.folder, progress))).code
    }

    @Test mutating func `a mode is refused with its remedy`() {
        for mode in [
            "on", "", "key_value:", "value_schema_latest:topic=a",
            "value_schema_latest:subject=a,subject=b",
        ] {
            expectContains(set(mode), "expected disabled, key_value")
        }
        expectEqual(set("value_schema_latest:subject=a,protobuf_name=p.M"), "")
        expectEqual(
            cluster.image.topic(Self.topic).map { TableSettings($0.configs).mode },
            .latestSchema(subject: "a", messageName: "p.M")
        )
        cluster = Self.cluster(hasStore: false)
        expectContains(set("key_value"), "set object.store.url")
        expectEqual(set("disabled"), "")
        cluster = Self.cluster(at: .level5)
        expectContains(set("key_value"), "needs level 6")
    }

    @Test func `every spelling of a mode that is accepted needs Read`() {
        #expect(TableSettings.exports(key: "iceberg.mode", value: " key_value\n"))
        #expect(!TableSettings.exports(key: "iceberg.mode", value: " disabled"))
        #expect(!TableSettings.exports(key: "iceberg.target.lag.ms", value: "1000"))
    }

    @Test mutating func `only the next commit is accepted, and its repetition`() {
        create()
        expectEqual(commit(revision: 1, version: 2), .invalidUpdateVersion)
        expectEqual(commit(revision: 1, version: 1), ErrorCode.none)
        expectEqual(commit(revision: 1, version: 1), ErrorCode.none)
        expectEqual(commit(revision: 1, version: 1, attempt: 2), .invalidUpdateVersion)
        expectEqual(commit(revision: 2, version: 1, attempt: 2), .invalidUpdateVersion)
        // A commit that only moves positions fences a writer that has not seen it.
        expectEqual(commit(revision: 2, version: 1), ErrorCode.none)
        expectEqual(commit(revision: 2, version: 2), .invalidUpdateVersion)
        expectEqual(table?.progress.revision, 2)
    }

    @Test mutating func `a commit of many partitions is many small records`() {
        create()
        var progress = TableProgress(positions: [])
        progress.revision = 1
        for partition in 0..<Int32(1_050) { progress[partition].next = Offset(Int64(partition)) }
        var draft = MetadataDraft(on: cluster.image, settings: .init(nodeID: 1))
        try? TableManager.handle(.commit(folder: Self.folder, progress), isRetry: false, in: &draft)
        expectEqual(draft.records.count, 11)
        expectEqual(draft.image.tables[Self.folder]?.progress, progress)
    }

    @Test mutating func `a table is hidden, brought back and erased with its topic`() {
        create()
        cluster.run(.deleteTopics([Self.id]))
        expectEqual(commit(revision: 1, version: 1), .resourceNotFound)
        cluster.run(.undo(.begin(act: 1, name: "other")))
        cluster.run(.undo(.finish(act: 1)))
        expectEqual(commit(revision: 1, version: 1), ErrorCode.none)
        expectEqual(TopicTables(cluster.image).topicOfTable(named: "other")?.id, Self.id)

        cluster.run(.deleteTopics([Self.id]))
        cluster.run(.undo(.purge(act: 2)))
        expectEqual(table?.state, .erasing)
        expectContains(cluster.run(.undo(.finish(act: 2))).text, "is not erased yet")
        cluster.run(.table(.forget(folder: Self.folder)))
        cluster.run(.table(.confirmErasure(folder: Self.folder)))
        expectEqual(cluster.run(.undo(.finish(act: 2))).code, ErrorCode.none)
        expectEqual(table?.state, .erased(at: 0))
        cluster.run(.table(.forget(folder: Self.folder)))
        expectEqual(cluster.image.tables.count, 0)
    }

    @Test mutating func `a deleted table returns with its mode, unless the topic has a new one`() {
        create()
        cluster.run(.table(.delete(folder: Self.folder)))
        expectEqual(cluster.image.topic(Self.topic)?.writesTable, false)
        create()
        expectContains(cluster.run(.undo(.begin(act: 1, name: nil))).text, "has a new table")
        cluster.run(.table(.delete(folder: Self.folder + "-2")))
        cluster.run(.undo(.begin(act: 1, name: nil)))
        cluster.run(.undo(.finish(act: 1)))
        expectEqual(cluster.image.topic(Self.topic)?.configs["iceberg.mode"], "key_value")
        cluster.now = 5_000
        cluster.run(.undo(.expire))
        expectEqual(cluster.image.tables.all.map(\.state), [.live, .erasing])
    }

    @Test mutating func `the copy that undoes a compaction is no table`() {
        create()
        set("compact", key: "cleanup.policy")
        expectEqual(KeptTopics(cluster.image).all.map(\.writesTable), [false])
    }

    @Test mutating func `a recovery point has the tables from before its logs`() {
        let empty = cluster.image
        create()
        commit(revision: 1, version: 1)
        let earlier = cluster.image
        commit(revision: 2, version: 2)
        expectEqual(
            TopicTables(cluster.image).withTables(of: earlier).tables[Self.folder]?.progress.head?
                .number,
            1
        )
        expectEqual(TopicTables(cluster.image).withTables(of: empty).tables.count, 0)
    }

    @Test mutating func `tables survive the log's bytes and a snapshot`() throws {
        create()
        commit(revision: 1, version: 1)
        cluster.run(.table(.delete(folder: Self.folder)))
        for record in cluster.log {
            expectEqual(try MetadataRecord(decoding: record.encoded()), record)
        }
        let snapshot = MetadataRecord.snapshot(of: cluster.image, at: .init(offset: 0, term: 0))
        let restored = try MetadataImage(log: snapshot)
        expectEqual(restored.tables.all, cluster.image.tables.all)
        expectEqual(restored.undo.all.map(\.deletedTable), [Self.folder])
    }

    @Test func `a table's name finds only its own topic`() {
        expectEqual(TopicTables(cluster.image).topicOfTable(named: "web_clicks")?.name, Self.topic)
        expectEqual(TopicTables(cluster.image).topicOfTable(named: "web.clicks")?.name, nil)
    }
}
