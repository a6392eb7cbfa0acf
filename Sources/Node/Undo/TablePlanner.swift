import ClusterMetadata
import NodeCore
import Platform
import Security

/// Adds to the plans for an act what they mean for the tables of its topic.
struct TablePlanner {
    let act: UndoAct
    let image: MetadataImage

    private var topicName: String { KeptTopics(image).topicName(of: act) }

    func addUndo(to plan: inout UndoPlan) {
        if let table = act.deletedTable.flatMap({ image.tables[$0] }) {
            plan.summary =
                "Bring back the table of topic '\(topicName)', with \(Self.rows(of: table))."
            plan.details.append("Records that the topic has deleted meanwhile become a gap in it.")
            plan.needs.append((.read, .topic(topicName)))
        } else if let table = image.tables.live(of: act.topicID) {
            plan.details.append("Its table returns with it, with \(Self.rows(of: table)).")
        }
    }

    func addPurge(to plan: inout UndoPlan) {
        let tables = image.tables.all(of: act.topicID)
        let erased = tables.filter {
            act.kind == .topicDeletion || $0.folder == act.deletedTable || $0.state == .erasing
        }
        .filter { $0.keepsRows || $0.state == .erasing }
        if act.deletedTable != nil {
            plan.summary =
                "Erase the deleted table of topic '\(topicName)' that act \(act.id) keeps; this is"
                + " final. The topic keeps its records."
        } else {
            plan.details += erased.map { "The table \($0.folder) is erased too." }
        }
        if erased.contains(where: { $0.node == nil }) {
            plan.warnings.append(
                "A cluster that is restored from an earlier recovery point then lacks the table's files."
            )
        }
        if TopicTables(image).mayHaveForgottenTables, image.bucketClaim != nil {
            plan.details.append(
                "If a restore or a recovery has left the files of a later table, they are erased too."
            )
        }
        if act.kind != .topicDeletion { addRemainingRows(to: &plan, besides: erased) }
    }

    /// Only the deletion of a whole table removes its rows.
    func addRemainingRows(to plan: inout UndoPlan, besides erased: [TopicTable] = []) {
        let remaining = image.tables.all(of: act.topicID).filter {
            $0.keepsRows && !erased.contains($0)
        }
        let isComing =
            act.deletedTable == nil && image.storedTopic(act.topicID)?.writesTable == true
        guard !remaining.isEmpty || isComing else { return }
        let sentence =
            "A table of topic '\(topicName)' keeps its rows, so the data is not erased. To erase them,"
            + " run `chronik table delete \(topicName)` unless that is done, and purge that act."
        plan.remainder = sentence
        plan.warnings.append(sentence)
    }

    private static func rows(of table: TopicTable) -> String {
        counted(table.progress.totals.rows, "row")
    }
}
