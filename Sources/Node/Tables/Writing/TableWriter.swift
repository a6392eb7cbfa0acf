import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaWire
import NodeClient
import NodeCore
import Partitions
import Platform

/// Writes the table of one topic in rounds, for as long as this node leads the topic's partition 0.
///
/// Each round begins from the committed metadata, so it does not matter how the last one ended, or on
/// which node. A deposed writer is harmless: the controller refuses its commit, and its files are orphans.
final class TableWriter: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    private static let longestBackoff = Nanoseconds.seconds(5)
    /// A new table waits this long for partitions without a leader, to learn where their logs start.
    private static let creationTimeout = Nanoseconds.seconds(30)

    let topicID: KafkaUUID
    private(set) var status: WriterStatus
    let node: TableNode
    let sweeper: TableSweeper
    private var appender: TableAppender
    private let began: MonotonicTime
    private var isRunning = false
    private var lastAppend: (time: MonotonicTime, took: Nanoseconds)?
    private var lastExpiry: MonotonicTime?
    /// The size of the turn that pending merges need; a new writer checks for some.
    private var merges: TableMemory.Size? = .small
    private var failures = 0
    private var retryAt = MonotonicTime.min
    /// What `metadata/` is known to show, by folder.
    private var published: [String: TableVersion?] = [:]

    init(of topicID: KafkaUUID, on node: TableNode) {
        (self.topicID, self.node, began) = (topicID, node, node.now)
        appender = TableAppender(on: node)
        sweeper = TableSweeper(on: node)
        status = WriterStatus(at: began)
        let head = node.image.tables.live(of: topicID)?.progress.head
        let age = head.map { min(max(0, node.clock.now - $0.time), 1 << 40) } ?? 0
        status.completeAt = began - age.inNanoseconds
    }

    /// Begins a round or a sweep if one is due.
    func check(_ topic: MetadataImage.Topic, in image: MetadataImage) {
        node.cluster.loop.preconditionInEventLoop()
        let live = image.tables.live(of: topicID)
        // A sweep must know of a rollback, which the check of the published version finds.
        if let live, published[live.folder] != nil, sweeper.check(live) {
            published[live.folder] = nil
        }
        let isWriting = !topic.isKept && topic.writesTable
        let isDue =
            isWriting && (live == nil || merges != nil || isAppendDue(TableSettings(topic.configs)))
            || !unpublished(in: image).isEmpty || status.failure != nil && failures > 0
        if !isWriting, !isDue, !isRunning { status = WriterStatus(at: node.now) }
        guard isDue, !isRunning, node.now >= retryAt else { return }
        isRunning = true
        Task(executorPreference: node.cluster.loop) { [self] in
            while await runRound(), !node.isStopped,
                node.writer(of: topicID, in: node.image) == node.cluster.nodeID
            {}
            isRunning = false
        }
    }

    /// A round begins early enough to end at the target, give or take half a tick.
    private func isAppendDue(_ settings: TableSettings) -> Bool {
        guard let lastAppend else { return true }
        let lag = settings.lagMilliseconds.inNanoseconds
        return node.now - lastAppend.time >= lag - min(lastAppend.took, lag / 2) - TableService.tick
            / 2
    }

    private func unpublished(in image: MetadataImage) -> [TopicTable] {
        image.tables.all(of: topicID).filter {
            $0.keepsRows && published[$0.folder] != .some(TopicTables(image).publishedHead(of: $0))
        }
    }

    /// Returns whether another round should follow at once.
    private func runRound() async -> Bool {
        let size = merges == .large ? .large : appender.size
        await node.memory.turns(of: size).enter()
        defer { node.memory.turns(of: size).leave() }
        var failure: String?
        do {
            failure = try await advance(within: node.memory.bytes(of: size))?.description
        } catch {
            failure = (error as? MetadataError)?.message ?? "\(error)"
            (failures, status.unreadOffsets) = (failures + 1, nil)
            retryAt = node.now + min(.milliseconds(100) << min(failures, 10), Self.longestBackoff)
            status.note(failure, at: node.now)
            return false
        }
        failures = 0
        status.note(failure, at: node.now)
        let isWriting = node.image.topic(topicID)?.writesTable == true
        return isWriting
            && (merges == .large || lastAppend == nil && node.image.tables.live(of: topicID) != nil)
    }

    /// Returns why some records could not be read.
    private func advance(within memoryBytes: Int) async throws -> TableFailure? {
        if let topic = node.image.topic(topicID), topic.writesTable,
            node.image.tables.live(of: topicID) == nil
        {
            try await create(topic)
        }
        for table in unpublished(in: node.image) {
            try await node.eraser.unlessErasing(table.folder) { try await publish(table) }
        }
        var failure: TableFailure?
        guard let topic = node.image.topic(topicID), topic.writesTable,
            let table = node.image.tables.live(of: topicID)
        else { return nil }
        try await node.eraser.unlessErasing(table.folder) {
            failure = try await write(topic, to: table, within: memoryBytes)
        }
        return failure
    }

    private func create(_ topic: MetadataImage.Topic) async throws {
        let place = try node.stores.nodeOfNewTable()
        try requireFewPartitions(topic)
        let readings = await node.logs.probe(topic.cursors(at: TableProgress(positions: [])))
        if let index = readings.firstIndex(where: { $0 == nil }),
            node.now - began < Self.creationTimeout
        {
            throw TableFailure("partition \(index) has no leader")
        }
        let positions = readings.map { reading in
            reading.map {
                TablePosition(
                    first: $0.start,
                    next: $0.start,
                    epoch: .none,
                    compactedEnd: $0.compactedEnd
                )
            } ?? .zero
        }
        let command = TableCommand.create(topicID: topicID, node: place, positions: positions)
        try await node.cluster.metadata.write(MetadataCommand(.table(command))).requireDone()
        lastAppend = nil
    }

    private func requireFewPartitions(_ topic: MetadataImage.Topic) throws {
        guard topic.partitions.count > TopicTable.maxPartitions else { return }
        throw TableFailure(
            "a table has at most \(TopicTable.maxPartitions) partitions; set iceberg.mode=disabled"
        )
    }

    private func publish(_ table: TopicTable) async throws {
        let folder = try await node.stores.folder(of: table)
        let head = try await Publication(folder: folder).repair(
            table: table.folder,
            in: node.cluster
        )
        if let head, let current = node.image.tables[table.folder], current.progress.head == head,
            current.progress.location != folder.location
        {
            var open = try await OpenTable(current, in: folder, on: node)
            try await TableUpkeep(node: node).relocate(&open)
            published[table.folder] = open.progress.head
        } else {
            published[table.folder] = .some(head)
        }
    }

    private func write(
        _ topic: MetadataImage.Topic,
        to table: TopicTable,
        within memoryBytes: Int
    ) async throws -> TableFailure? {
        try requireFewPartitions(topic)
        let (settings, start) = (TableSettings(topic.configs), node.now)
        let folder = try await node.stores.folder(of: table)
        var open: OpenTable?
        var failure: TableFailure?
        // Retention still runs then, since it frees space.
        let mayGrow = table.node == nil || !node.isDirectoryShort
        if !mayGrow {
            failure = TableFailure(
                "the data directory's disk is low on free space, which produces need"
            )
            (lastAppend, merges, status.unreadOffsets) = ((start, 0), nil, nil)
        } else if isAppendDue(settings) || failures > 0 {
            let result = try await appender.append(
                topic,
                to: table,
                in: folder,
                within: memoryBytes,
                open: &open
            )
            lastAppend = result.isCut ? nil : (start, node.now - start)
            status.unreadOffsets = result.failure == nil ? result.unreadOffsets : nil
            if !result.isCut, result.failure == nil { status.completeAt = start }
            if let open { (published[table.folder], merges) = (open.progress.head, .small) }
            failure = result.failure
            // A partition's leader may be back long before the next commit is due.
            if open == nil, let failure { throw failure }
        }
        let retention = settings.retentionMilliseconds.flatMap {
            isExpiryDue(retaining: $0) ? $0 : nil
        }
        guard merges != nil || retention != nil, let current = node.image.tables[table.folder]
        else {
            return failure
        }
        var opened =
            if let open { open } else { try await OpenTable(current, in: folder, on: node) }
        let upkeep = TableUpkeep(node: node)
        if let retention {
            while try await upkeep.expire(&opened, retainingFor: retention) == .committed {}
            lastExpiry = start
        }
        var outcome = TableUpkeep.Outcome.committed
        while mayGrow, outcome == .committed {
            outcome = try await upkeep.merge(&opened, within: memoryBytes)
        }
        merges = outcome == .needsLargeTurn ? .large : nil
        if opened.progress.head != current.progress.head {
            published[table.folder] = opened.progress.head
        }
        return failure
    }

    private func isExpiryDue(retaining milliseconds: Milliseconds) -> Bool {
        let interval = min(
            node.options.sweepInterval,
            min(milliseconds / 4, 1 << 32).inNanoseconds
        )
        return lastExpiry.map { node.now - $0 >= interval } ?? true
    }
}

/// What only a table's writer knows of it.
struct WriterStatus: Sendable {
    /// The table has all records from before this time; at first, that of the last commit.
    var completeAt: MonotonicTime
    /// At the last commit; `nil` if a partition could not be read.
    var unreadOffsets: Int64?
    /// The end of the last round; at first, when the writer began.
    private(set) var checkedAt: MonotonicTime
    /// Before the first round has ended, it is not known whether the table lacks records.
    private(set) var hasChecked = false
    private(set) var failure: (text: String, since: MonotonicTime)?

    init(at now: MonotonicTime) { (completeAt, checkedAt) = (now, now) }

    fileprivate mutating func note(_ text: String?, at now: MonotonicTime) {
        failure = text.map { ($0, failure?.since ?? now) }
        (checkedAt, hasChecked) = (now, true)
    }
}

extension TableNode {
    /// The node that writes a topic's table: the one that has its files, or the leader of partition 0.
    func writer(of topicID: KafkaUUID, in image: MetadataImage) -> NodeID? {
        guard let first = image.storedTopic(topicID)?.partitions.first else { return nil }
        let owner = image.tables.live(of: topicID)?.node.flatMap { image.broker($0)?.id }
        return owner ?? cluster.localNode.leaders.leader(of: first, in: image)
    }
}
