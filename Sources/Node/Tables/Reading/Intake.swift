import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import TableRows

/// Reads the records of one commit into a ``RowWriter``, a megabyte of each partition at a time.
///
/// A partition that cannot be read, or whose next record needs other files, holds up no other.
struct Intake {
    /// How many partitions one call to a leader names.
    private static let cursorsPerCall = 256

    private(set) var positions: ReadPositions
    /// Why some records cannot be read now.
    private(set) var failure: TableFailure?
    /// Why the rows end before the records, and the partition at which the next commit should begin.
    private(set) var cut: (reason: RowWriter.Stop, resumeAt: Int32)?
    private(set) var readBytes = 0
    private let topic: MetadataImage.Topic
    private let node: TableNode
    private var ranges: [UnreadRange] = []
    private var ends: [Offset] = []
    private var isFull = false

    /// Asks the leaders where the logs end; the partition `first` is read first.
    init(
        of topic: MetadataImage.Topic,
        after progress: TableProgress,
        beginningAt first: Int32,
        on node: TableNode
    ) async {
        (self.topic, self.node) = (topic, node)
        positions = ReadPositions(progress, at: node.clock.now)
        let readings = await node.logs.probe(topic.cursors(at: progress))
        ends = readings.map { $0?.end ?? 0 }
        for step in readings.indices {
            let index = (Int(first) + step) % readings.count
            guard let reading = readings[index] else {
                noteUnavailable(Int32(index))
                continue
            }
            ranges += positions.unread(in: Int32(index), of: reading)
        }
    }

    /// The offsets that were unread when the round began, and still are.
    var unreadCount: Int64 {
        zip(ends.indices, ends).reduce(0) {
            $0 + max(0, $1.1 - positions.progress[Int32($1.0)].next)
        }
    }

    var hasRecords: Bool { !ranges.isEmpty }

    mutating func read(into rows: RowWriter, _ schemas: inout TableSchemas, on worker: Worker) async
    {
        while !ranges.isEmpty, !isFull {
            var remote: [NodeID: [UnreadRange]] = [:]
            for (position, range) in exchange(&ranges, with: []).enumerated() where !isFull {
                if let reading = await node.logs.readLocal(cursor(at: range)) {
                    await take(reading, of: range, into: rows, &schemas, on: worker)
                } else if let leader = node.logs.leader(
                    of: cursor(at: range).groupID,
                    in: node.image
                ) {
                    remote[leader, default: []].append(range)
                    // Only an empty writer is sure to take the record at which the last commit stopped.
                    guard position == 0 else { continue }
                    await read(exchange(&remote, with: [:]), into: rows, &schemas, on: worker)
                } else {
                    noteUnavailable(range.partition)
                }
            }
            await read(remote, into: rows, &schemas, on: worker)
        }
    }

    private mutating func read(
        _ byLeader: [NodeID: [UnreadRange]],
        into rows: RowWriter,
        _ schemas: inout TableSchemas,
        on worker: Worker
    ) async {
        for (leader, all) in byLeader.sorted(by: { $0.key < $1.key }) {
            var rest = all[...]
            while let first = rest.first, !isFull {
                let cursors = rest.prefix(Self.cursorsPerCall).map(cursor(at:))
                let request = LogRequest(cursors: cursors, maxBytes: Int32(TableLogs.readBytes))
                let readings = await node.logs.read(request, at: leader)
                guard !readings.isEmpty else {
                    noteUnavailable(first.partition)
                    break
                }
                for (range, reading) in zip(rest, readings) where !isFull {
                    guard let reading else {
                        noteUnavailable(range.partition)
                        continue
                    }
                    await take(reading, of: range, into: rows, &schemas, on: worker)
                }
                rest = rest.dropFirst(readings.count)
            }
        }
    }

    /// Converts a reading, and queues the rest of its range unless the range has to wait.
    private mutating func take(
        _ reading: LogReading,
        of unread: UnreadRange,
        into rows: RowWriter,
        _ schemas: inout TableSchemas,
        on worker: Worker
    ) async {
        var (range, feed) = (unread, BatchFeed(reading, for: unread, of: topic.name))
        positions.noteCompaction(before: reading.compactedEnd, in: range.partition)
        readBytes += reading.batches.count
        while true {
            let result: Result<RowWriter.Stop?, any Error>
            (result, feed) = await worker.run { [feed] in
                var feed = feed
                return (Result { try feed.feed(rows) }, feed)
            }
            positions.advance(&range, to: feed.next, epoch: feed.epoch)
            do {
                switch try result.get() {
                case nil:
                    // The next round finds out why a log has returned nothing.
                    guard range.start > unread.start else {
                        return noteUnavailable(range.partition)
                    }
                    if range.start < range.end { ranges.append(range) }
                case .needsSchema(let identifier):
                    let lookup = try await schemas.lookup(
                        identifier,
                        namedAt: feed.next,
                        in: range.partition,
                        of: topic.name,
                        ends: ends
                    )
                    rows.provide(lookup, for: identifier)
                    continue
                case .isFull:
                    isFull = true
                    cut = cut ?? (.isFull, range.partition + 1)
                case let reason?: cut = cut ?? (reason, range.partition)
                }
            } catch {
                failure =
                    error as? TableFailure
                    ?? TableFailure(
                        "offset \(feed.next) of partition \(range.partition) is malformed: \(error)"
                    )
            }
            return
        }
    }

    private func cursor(at range: UnreadRange) -> LogCursor {
        LogCursor(
            groupID: topic.partitions[Int(range.partition)].groupID,
            offset: range.start,
            epoch: range.kind == .gap ? .none : positions.progress[range.partition].epoch
        )
    }

    private mutating func noteUnavailable(_ partition: Int32) {
        failure =
            failure
            ?? TableFailure("partition \(partition) cannot be read; see the health of its replicas")
    }
}
