import ClusterMetadata
import ControlPlane
import Iceberg
import KafkaProtocol
import NodeCore
import Platform
import TableRows

/// Turns a topic's new records into one commit of its table per call.
struct TableAppender {
    struct Result {
        /// Whether the commit had to end before the records did.
        var isCut = false
        /// Why some records cannot be read now.
        var failure: TableFailure?
        var unreadOffsets: Int64
    }

    private static let daysPerCommit = 16
    /// After this many commits in a row that ended early for their days, with few rows each, the
    /// timestamps count as scattered, and further days share one file.
    private static let shortCommitsBeforeMixing = 64
    private static let shortCommitRows = 4_096
    /// With more columns, a small turn holds only a few rows.
    private static let narrowColumns = 128

    /// What the next commit is expected to need.
    private(set) var size = TableMemory.Size.small
    private let node: TableNode
    private var schemas: TableSchemas
    private var firstPartition: Int32 = 0
    private var shortCommits = 0

    init(on node: TableNode) {
        self.node = node
        schemas = TableSchemas(node.registry)
    }

    /// `open` is set if the table had to be read from the store; an idle table is not.
    mutating func append(
        _ topic: MetadataImage.Topic,
        to table: TopicTable,
        in folder: TableFolder,
        within memoryBytes: Int,
        open: inout OpenTable?
    ) async throws -> Result {
        var intake = await Intake(
            of: topic,
            after: table.progress,
            beginningAt: firstPartition,
            on: node
        )
        // The first version is written even without rows, so that readers find the table.
        if intake.hasRecords || table.progress.head == nil {
            var opened = try await OpenTable(table, in: folder, on: node)
            let limits = RowWriter.Limits(
                memoryBytes: memoryBytes,
                days: Self.daysPerCommit,
                mixesDays: shortCommits >= Self.shortCommitsBeforeMixing
            )
            let mode = TableSettings(topic.configs).mode
            let values =
                intake.hasRecords ? try await schemas.values(for: mode, of: topic.name) : .raw
            let rows = RowWriter(
                columns: opened.contents.metadata.columns,
                values: values,
                limits: limits
            )
            await intake.read(into: rows, &schemas, on: opened.reader.worker)
            if rows.rows > 0 || table.progress.head == nil {
                try await commit(rows, of: intake, to: &opened)
                open = opened
            }
        }
        if open == nil, intake.positions.progress != table.progress {
            _ = try await node.cluster.commit(intake.positions.progress, to: table.folder)
        }
        let isWide = open?.contents.metadata.columns.lastColumnID ?? 0 > Self.narrowColumns
        let isSmall =
            intake.cut?.reason != .isFull && !isWide
            && intake.readBytes < node.memory.bytes(of: .small) / 2
        (size, firstPartition) = (isSmall ? .small : .large, intake.cut?.resumeAt ?? 0)
        return Result(
            isCut: intake.cut != nil,
            failure: intake.failure,
            unreadOffsets: intake.unreadCount
        )
    }

    private mutating func commit(
        _ rows: RowWriter,
        of intake: Intake,
        to table: inout OpenTable
    ) async throws {
        let (columns, isShort) = (rows.columns, rows.rows < Self.shortCommitRows)
        let files = await table.reader.worker.run { rows.finish() }
        var open: [(entry: ManifestFile, manifest: Manifest)] = []
        for spec in files.map({ PartitionSpec(for: $0.day) }).distinct(by: { $0 }) {
            guard
                let entry = table.contents.openManifest(
                    schemaID: Int32(columns.schemaID),
                    spec: spec
                )
            else { continue }
            open.append((entry, try await table.manifest(entry)))
        }
        let draft = await table.reader.worker.run {
            [draft = table.draft(), open, rules = node.options.upkeep] in
            var draft = draft
            draft.append(files, with: columns, to: open, rules)
            return draft
        }
        try await table.commit(draft, as: .append, read: intake.positions.progress)
        if intake.cut?.reason == .tooManyDays, isShort {
            shortCommits += 1
        } else if files.last?.day != .mixed {
            shortCommits = 0
        }
    }
}
