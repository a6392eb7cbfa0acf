import Bytes
import ClusterMetadata
import KafkaWire
import NodeCore
import Platform
import Synchronization

/// The state of a table's writer at one moment.
package struct WriterReading: Sendable, BinaryCodable {
    let topicID: KafkaUUID
    /// How long the table has lacked records beyond `iceberg.target.lag.ms`; 0 if it is on time, and
    /// `nil` until the writer knows.
    package let overdueMilliseconds: Milliseconds?
    /// Why the table does not advance, or does so only in part; a passing failure is left out.
    package let failure: String?

    package static let layout = Layout(Self.init, \.topicID, \.overdueMilliseconds, \.failure)
}

/// Shows the tables that this node writes in its health and its metrics.
final class TableMonitor: Sendable {
    struct Entry: Sendable {
        let topic: String
        let writer: WriterReading
        let unreadOffsets: Int64?
        let progress: TableProgress?
        let now: ClusterTime
    }

    /// How long the health names a gap or a move.
    private static let warningMilliseconds: Milliseconds = 7 * 86_400_000
    private static let maxWarningsPerKind = 20
    private static let gapsPerWarning = 8
    /// The tables beyond this number, which are those least overdue, have no series.
    private static let maxSeries = 1_000

    private let entries = Mutex<[Entry]>([])

    init(conditions: NodeConditions, metrics: MetricsRegistry) {
        conditions.sampleAll { [weak self] in self?.warnings ?? [] }
        func gauge(_ name: String, _ help: String, _ value: @escaping @Sendable (Entry) -> Int64?) {
            metrics.collected(name, help, kind: .gauge, labels: ["topic"]) { [weak self] in
                (self?.current ?? []).sorted {
                    $0.writer.overdueMilliseconds ?? 0 > $1.writer.overdueMilliseconds ?? 0
                }
                .prefix(Self.maxSeries).map {
                    .init([$0.topic], value($0).map(Double.init) ?? .nan)
                }
            }
        }
        gauge("chronik_table_lag", "Offsets that the table's last commit has left unread.") {
            $0.unreadOffsets
        }
        gauge(
            "chronik_table_overdue_seconds",
            "How long the table has lacked records beyond its target lag."
        ) {
            $0.writer.overdueMilliseconds.map { $0.wholeSeconds }
        }
        gauge("chronik_table_rows", "Rows of the table.") { $0.progress?.totals.rows ?? 0 }
        gauge("chronik_table_error_rows", "Rows of the table that have a kafka_error.") {
            $0.progress?.totals.errorRows ?? 0
        }
        gauge("chronik_table_recent_gaps", "Gaps of the table that were recorded in the last week.")
        {
            Int64(Self.recentGaps(of: $0).count)
        }
    }

    var current: [Entry] { entries.withLock { $0 } }

    func update(_ new: [Entry]) { _ = entries.withLock { exchange(&$0, with: new) } }

    private var warnings: [NodeCondition] {
        let all = current
        let stalled = all.compactMap { entry in
            entry.writer.failure.map {
                NodeCondition(
                    severity: .warning,
                    kind: "table_stalled",
                    message: "the table of \(entry.topic) waits: \($0)"
                )
            }
        }
        return [stalled, all.compactMap(Self.gapWarning), all.compactMap(Self.moveWarning)].flatMap(
            Self.limited
        )
    }

    private static func limited(_ all: [NodeCondition]) -> [NodeCondition] {
        guard all.count > maxWarningsPerKind else { return all }
        let rest =
            "the same holds for \(counted(all.count - maxWarningsPerKind, "more table")); see `chronik table list`"
        return all.prefix(maxWarningsPerKind) + [
            NodeCondition(severity: .warning, kind: all[0].kind, message: rest)
        ]
    }

    private static func recentGaps(of entry: Entry) -> [TableGap] {
        entry.progress?.gaps.filter { entry.now - $0.time < warningMilliseconds } ?? []
    }

    private static func gapWarning(of entry: Entry) -> NodeCondition? {
        let gaps = recentGaps(of: entry)
        guard !gaps.isEmpty else { return nil }
        let more = gaps.count > gapsPerWarning ? "; and \(gaps.count - gapsPerWarning) more" : ""
        return NodeCondition(
            severity: .warning,
            kind: "table_gap",
            message: "the table of \(entry.topic) differs from its topic: "
                + gaps.suffix(gapsPerWarning).map(\.sentence).joined(separator: "; ")
                + "\(more); see `chronik table describe \(entry.topic)`",
            subject: entry.topic
        )
    }

    private static func moveWarning(of entry: Entry) -> NodeCondition? {
        guard let progress = entry.progress, let time = progress.movedAt,
            entry.now - time < warningMilliseconds
        else { return nil }
        return NodeCondition(
            severity: .warning,
            kind: "table_moved",
            message:
                "the table of \(entry.topic) has moved to \(progress.location), without its earlier"
                + " snapshots; give readers that open it by its path the new one"
        )
    }
}

extension TableGap {
    /// The gap and its cause, as a clause.
    package var sentence: String {
        let offsets = "offsets \(start) to \(end - 1) of partition \(partition)"
        return switch cause {
        case .deleted: "\(offsets) were deleted before they were read"
        case .compacted: "\(offsets) were compacted before they were read"
        case .diverged where start == end:
            "the log of partition \(partition) was replaced before offset \(end)"
        case .diverged: "the log has lost \(offsets), whose rows stay"
        }
    }
}

extension TableWriter {
    /// A failure counts once it has lasted this long, which an election does not.
    private static let failureDelay = Nanoseconds.seconds(5)
    /// A round that is this late counts as a failure, since a store may not respond at all.
    private static let roundTimeout = Nanoseconds.seconds(30)

    /// `nil` for a topic that is deleted, or has no table and asks for none.
    func reading(in image: MetadataImage) -> TableMonitor.Entry? {
        let progress = image.tables.live(of: topicID)?.progress
        guard let topic = image.topic(topicID), topic.writesTable || progress != nil else {
            return nil
        }
        let (now, lag) = (
            node.now, TableSettings(topic.configs).lagMilliseconds.inNanoseconds
        )
        var failure = status.failure.flatMap { now - $0.since >= Self.failureDelay ? $0.text : nil }
        if failure == nil, now - status.checkedAt > lag + Self.roundTimeout {
            failure = "its commit does not end; check the object store, and the other tables"
        }
        // A round begins at the tick nearest to its time, so less than a tick is no delay.
        let excess = now - status.completeAt - lag
        let overdue = excess > TableService.tick ? excess.inMilliseconds : 0
        return TableMonitor.Entry(
            topic: topic.name,
            writer: WriterReading(
                topicID: topicID,
                overdueMilliseconds: status.hasChecked || failure != nil || !topic.writesTable
                    ? overdue : nil,
                failure: (failure ?? sweeper.failure.map { "its old files are not deleted: \($0)" })
                    .map { String($0.prefix(1_000)) }
            ),
            unreadOffsets: status.unreadOffsets,
            progress: progress,
            now: node.clock.now
        )
    }
}
