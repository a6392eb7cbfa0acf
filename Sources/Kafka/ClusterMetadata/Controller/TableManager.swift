import KafkaProtocol
import KafkaWire

#if CHRONIK_PLANT
import Platform
#endif

/// Registers tables, accepts their commits, and moves them from state to state.
///
///     live --delete--> hidden --undo--> live
///     hidden --its act is final--> erasing --confirmErasure--> erased --forget--> removed
///     live, hidden --its topic is removed--> erasing
enum TableManager {
    /// Snapshots limit the number of records in the metadata log, so frequent records must be small.
    private static let positionsPerRecord = 100

    static func handle(
        _ command: TableCommand,
        isRetry: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try draft.image.require(.level6, for: "a table")
        switch command {
        case .create(let topicID, let node, let positions):
            try create(of: topicID, on: node, at: positions, in: &draft)
        case .commit(let folder, let progress): try commit(progress, to: folder, in: &draft)
        case .delete(let folder):
            if isRetry, draft.image.tables[folder]?.state != .live { return }
            try delete(folder, in: &draft)
        case .confirmErasure(let folder):
            guard var table = draft.image.tables[folder], table.state == .erasing else { return }
            table.state = .erased(at: draft.origin.time)
            draft.add([.table(.table(table))])
        case .forget(let folder):
            guard case .erased = draft.image.tables[folder]?.state else { return }
            draft.add([.table(.remove(folder: folder))])
        case .eraseForgotten(let folder, let id):
            guard draft.image.tables[folder] == nil, let act = draft.image.undo[id] else { return }
            let table = TopicTable(
                folder: folder,
                topicID: act.topicID,
                topic: act.topic,
                node: nil,
                state: .erasing,
                progress: TableProgress(positions: [])
            )
            draft.add([.table(.table(table))])
        }
    }

    private static func create(
        of topicID: KafkaUUID,
        on node: NodeID?,
        at positions: [TablePosition],
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let tables = draft.image.tables
        guard tables.live(of: topicID) == nil else { return }
        guard let topic = draft.image.topic(topicID), topic.writesTable else {
            throw .init(.invalidRequest, "the topic is deleted, or no longer has iceberg.mode")
        }
        guard tables.count < TableState.maxTables else {
            throw .init(
                .policyViolation,
                "a cluster has at most \(TableState.maxTables) tables; delete and purge one"
            )
        }
        let first = TopicTable.firstFolder(ofTopic: topic.name, id: topicID)
        var (folder, number) = (first, 1)
        while tables[folder] != nil {
            number += 1
            folder = "\(first)-\(number)"
        }
        let table = TopicTable(
            folder: folder,
            topicID: topicID,
            topic: topic.name,
            node: node,
            state: .live,
            progress: TableProgress(positions: positions)
        )
        draft.add([.table(.table(table))])
    }

    private static func commit(
        _ progress: TableProgress,
        to folder: String,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        var (table, topic) = try visible(folder, in: draft.image)
        guard table.progress != progress else { return }
        let version = table.progress.head?.number ?? 0
        var isNext =
            progress.revision == table.progress.revision + 1
            && (progress.head == table.progress.head || progress.head?.number == version + 1)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .oldTableWriterCommits { isNext = true }
        #endif
        guard isNext else {
            throw .init(.invalidUpdateVersion, "another commit of the table came first")
        }
        (table.progress, table.topic) = (progress, topic.name)
        let (all, step) = (progress.positions, positionsPerRecord)
        table.progress.positions = Array(all.prefix(step))
        let rest = stride(from: step, to: all.count, by: step).map {
            MetadataRecord.table(.positions(folder: folder, Array(all[$0...].prefix(step))))
        }
        draft.add([.table(.table(table))] + rest)
    }

    private static func delete(
        _ folder: String,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        var (table, topic) = try visible(folder, in: draft.image)
        let key = TableSettings.modeKey.name
        var previous: [UndoAct.PreviousValue] = []
        if let mode = topic.configs[key] {
            previous = [.init(key: key, value: mode, wasSet: true)]
            draft.add([.topicConfig(topicID: topic.id, key: key, value: nil)])
        }
        if UndoPolicy(draft.image).reasonToKeepNothing(of: topic) == nil {
            ActManager.add(
                .tableDeletion(previous: previous, folder: folder),
                on: topic,
                in: &draft
            )
            table.state = .hidden
        } else {
            table = table.erasing
        }
        draft.add([.table(.table(table))])
    }

    /// Ends the hiding of the table that an act has deleted, if it has deleted one.
    static func release(tableOf act: UndoAct, isUndone: Bool, in draft: inout MetadataDraft) {
        guard var table = act.deletedTable.flatMap({ draft.image.tables[$0] }),
            table.state == .hidden
        else { return }
        table.state = .live
        draft.add([.table(.table(isUndone ? table : table.erasing))])
    }

    private static func visible(
        _ folder: String,
        in image: MetadataImage
    ) throws(MetadataError) -> (TopicTable, MetadataImage.Topic) {
        guard let table = image.tables[folder], table.state == .live,
            let topic = image.topic(table.topicID)
        else { throw .init(.resourceNotFound, "the table or its topic is deleted") }
        return (table, topic)
    }
}
