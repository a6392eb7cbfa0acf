import KafkaWire

/// The tables of a cluster; a topic has at most one that is live.
package struct TableState: Sendable {
    package static let maxTables = 10_000

    private var byFolder = PersistentMap<String, TopicTable>()
    private var folders = PersistentMap<KafkaUUID, [String]>()
    private var ending: Set<String> = []

    package subscript(folder: String) -> TopicTable? { byFolder[folder] }

    package var count: Int { byFolder.count }

    /// Sorted by folder.
    package var all: [TopicTable] { byFolder.values.sorted { $0.folder < $1.folder } }

    /// The tables that are `erasing` or `erased`, sorted by folder.
    package var allEnding: [TopicTable] { ending.sorted().compactMap { byFolder[$0] } }

    /// In any state, sorted by folder.
    package func all(of topicID: KafkaUUID) -> [TopicTable] {
        (folders[topicID] ?? []).compactMap { byFolder[$0] }
    }

    /// The topic may be deleted and kept.
    package func live(of topicID: KafkaUUID) -> TopicTable? {
        folders[topicID]?.lazy.compactMap { byFolder[$0] }.first { $0.state == .live }
    }

    /// The tables whose files must be gone before the purge of an act is complete.
    package func erasing(for act: UndoAct) -> [TopicTable] {
        allEnding.filter { $0.isErased(by: act) }
    }

    /// The records for a snapshot.
    var records: [TableRecord] { all.map { .table($0) } }

    mutating func replay(_ record: TableRecord) {
        switch record {
        case .table(let table):
            if byFolder[table.folder]?.topicID != table.topicID {
                remove(table.folder)
                folders[table.topicID] = ((folders[table.topicID] ?? []) + [table.folder]).sorted()
            }
            byFolder[table.folder] = table
            if !table.keepsRows { ending.insert(table.folder) }
        case .remove(let folder): remove(folder)
        case .positions(let folder, let more): byFolder[folder]?.progress.positions += more
        }
    }

    /// The tables of a topic that is removed for good go with it.
    mutating func removeTopic(_ id: KafkaUUID) {
        for table in all(of: id) where table.keepsRows { replay(.table(table.erasing)) }
    }

    private mutating func remove(_ folder: String) {
        guard let table = byFolder.remove(folder) else { return }
        let rest = folders[table.topicID]?.filter { $0 != folder } ?? []
        folders[table.topicID] = rest.isEmpty ? nil : rest
        ending.remove(folder)
    }
}

extension TopicTable {
    /// Whether its deletion is final, and the purge of the act waits until its files are gone.
    package func isErased(by act: UndoAct) -> Bool {
        state == .erasing && (topicID == act.topicID || act.erasesByName && topic == act.topic)
    }

    var erasing: Self {
        var table = self
        (table.state, table.progress) = (.erasing, TableProgress(positions: []))
        return table
    }
}
