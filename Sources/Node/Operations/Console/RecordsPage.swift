import Admin
import ClusterMetadata
import ControlPlane
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import RecordText
import Schemas
import Security

/// Reads a topic's records for the console, with the caller's ListOffsets and Fetch requests.
///
/// A cursor lists the next offset of each partition, as in `0:17,1:4`. `before` has the same
/// form, and continues `newest` below those offsets.
struct RecordsPage {
    /// The choices of `from`.
    private enum From: String, CaseIterable { case newest, start, end, offset, time }

    private enum Start {
        /// Backwards from these offsets; from its end for a partition without one.
        case before([Int32: Offset])
        /// Forwards from these offsets; from its end for a partition without one.
        case at([Int32: Offset])
        case oldest
        case time(Int64)

        var isBackwards: Bool { if case .before = self { true } else { false } }

        /// -1 for the end, or if only the partition's leader knows.
        func offset(in partition: Int32) -> Offset {
            switch self {
            case .before(let offsets), .at(let offsets): offsets[partition] ?? -1
            case .oldest: 0
            case .time: -1
            }
        }
    }
    private enum Isolation: String, CaseIterable {
        case committed = "read_committed"
        case uncommitted = "read_uncommitted"
    }

    static let maxPartitions = 500
    static let timeout = Nanoseconds.seconds(2)

    private let client: ConsoleContext
    let topic: MetadataImage.Topic
    private let partitions: [Int32]
    private let start: Start
    private let limit: Int
    private let isReadCommitted: Bool
    private let filter: String
    private let conditions: String
    var emptyScan: RecordScan

    /// `topic` is the default for the parameter of that name.
    init(
        _ parameters: ConsoleParameters,
        topic: String? = nil,
        client: ConsoleContext
    ) throws(ConsoleError) {
        try client.requireDataAccess()
        let topic = try client.topic(parameters.text("topic", default: topic), for: .read, .fetch)
        (self.client, self.topic) = (client, topic)
        filter = try parameters.text("filter", default: "", maxBytes: RecordFilter.maxTextBytes)
        limit = try parameters.integer("limit", in: 1...500, default: 50)
        let maxBytes = try parameters.integer("max_bytes", in: 1...1 << 20, default: 4_096)
        isReadCommitted =
            try parameters.choice("isolation", default: Isolation.committed) == .committed
        let cursors = ["cursor", "before"].filter(parameters.has)
        guard cursors.count < 2 else {
            throw ConsoleError(400, "cursor and before exclude each other")
        }
        if let name = cursors.first {
            let offsets = try Self.offsets(in: parameters.text(name), name: name)
            start = name == "cursor" ? .at(offsets) : .before(offsets)
            partitions = offsets.keys.sorted()
        } else {
            let from: From = try parameters.choice("from", default: .newest)
            partitions =
                parameters.has("partition")
                ? [Int32(try parameters.integer("partition", in: 0...Int(Int32.max)))]
                : topic.partitions.map(\.index)
            switch from {
            case .newest: start = .before([:])
            case .start: start = .oldest
            case .end: start = .at([:])
            case .time: start = .time(try parameters.time("time_ms"))
            case .offset:
                let offset = Offset(Int64(try parameters.integer("offset")))
                start = .at(Dictionary(uniqueKeysWithValues: partitions.map { ($0, offset) }))
            }
        }
        // Going backwards, the last matches of a window count, so it is scanned to its end.
        let matches = start.isBackwards ? .max : limit
        conditions = try parameters.text(
            "where",
            default: "",
            maxBytes: RecordFilter.maxConditionBytes
        )
        emptyScan = RecordScan(limit: matches, maxBytes: maxBytes)
        emptyScan.payloads.formats = (
            try parameters.choice("key_decoder", default: PayloadFormat.auto),
            try parameters.choice("value_decoder", default: PayloadFormat.auto)
        )
        try topic.require(partitions: partitions)
        guard partitions.count <= Self.maxPartitions else {
            throw ConsoleError(
                400,
                "at most \(Self.maxPartitions) partitions are read at once; name a partition"
            )
        }
    }

    static func offsets(
        in cursor: String,
        name: String
    ) throws(ConsoleError) -> [Int32: Offset] {
        var offsets: [Int32: Offset] = [:]
        for entry in cursor.split(separator: ",", omittingEmptySubsequences: false) {
            let parts = entry.split(separator: ":")
            guard parts.count == 2, let index = Int32(parts[0]), let offset = Int64(parts[1]),
                offset >= -1
            else {
                throw ConsoleError(400, "\(name) is not valid; expected that of the last response")
            }
            offsets[index] = Offset(offset)
        }
        return offsets
    }

    private var now: MonotonicTime { client.cluster.loop.clock.monotonic }

    func read() async throws(ConsoleError) -> JSONValue {
        var scan = try await begin()
        let readable = scan.partitions.filter { $0.end != nil }.map(\.index)
        let hidden = isReadCommitted ? await client.openTransactions(in: readable, of: topic) : []
        let deadline = now + Self.timeout
        let fetcher = RecordFetcher(client: client, topic: topic, isReadCommitted: isReadCommitted)
        guard start.isBackwards else {
            scan = await fetcher.complete(scan, until: deadline)
            return await client.worker.run { [scan] in
                var scan = scan
                let records = scan.finish()
                let isAtEnd = scan.partitions.allSatisfy { $0.position >= $0.end ?? -1 }
                let remaining = scan.partitions.map { ($0.end ?? $0.position) - $0.position }
                return Self.json(
                    records,
                    of: scan,
                    isAtEnd: isAtEnd,
                    older: nil,
                    remaining: remaining,
                    hidden: hidden
                )
            }
        }
        let ends = scan.partitions.map {
            RecordScan.Partition($0.index, from: $0.end ?? $0.position, to: $0.end)
        }
        var newest = NewestRecords(scan.partitions, limit: limit)
        scan.partitions = newest.windows
        while !scan.unfinished.isEmpty, now < deadline {
            scan = await fetcher.complete(scan, until: deadline)
            (newest, scan.partitions) = await client.worker.run { [newest, scan] in
                var newest = newest
                newest.add(scan.partitions)
                return (newest, newest.windows)
            }
        }
        return await client.worker.run { [newest, scan] in
            var scan = scan
            let (page, isAtEnd) = (newest.page, scan.partitions.isEmpty)
            scan.partitions = ends
            scan.errors += page.unreached.map {
                .init($0, "the scan ended at a limit before it; its records follow on later pages")
            }
            return Self.json(
                page.records,
                of: scan,
                isAtEnd: isAtEnd,
                older: page.older,
                remaining: page.remaining,
                hidden: hidden
            )
        }
    }

    private static func json(
        _ records: [JSONValue],
        of scan: RecordScan,
        isAtEnd: Bool,
        older: [(index: Int32, position: Offset)]?,
        remaining: [Int64],
        hidden: [(partition: Int32, offsets: Range<Offset>?)]
    ) -> JSONValue {
        func cursor(_ positions: [(index: Int32, position: Offset)]) -> String {
            positions.sorted { $0.index < $1.index }.map { "\($0):\($1)" }.joined(separator: ",")
        }
        var failures = scan.errors
        for (index, offsets) in hidden where offsets == nil {
            guard !failures.contains(where: { $0.partition == index }) else { continue }
            failures.append(.init(index, "an open transaction may hide later records; retry"))
        }
        let errors = failures.map {
            JSONValue.object([
                "partition": .integer($0.partition), "message": .string($0.message),
                "skipped": .bool($0.isSkipped),
            ])
        }
        let transactions = hidden.compactMap { index, offsets -> JSONValue? in
            guard let offsets else { return nil }
            return .object([
                "partition": .integer(index), "offset": .offset(offsets.lowerBound),
                "hidden": .integer(offsets.count),
            ])
        }
        // Limited so that the sum fits a number of JavaScript.
        let left = remaining.reduce(Int64(0)) { $0 + min(max(0, $1), 1 << 44) }
        return .object([
            "records": .array(records),
            "cursor": .string(cursor(scan.partitions.map { ($0.index, $0.position) })),
            "older": .optional(older.map(cursor)), "at_end": .bool(isAtEnd),
            "scanned": .integer(scan.scanned), ReleasedKey.errors: .array(errors),
            "remaining": .integer(left),
            "open_transactions": .array(transactions),
        ])
    }

    /// Finds each partition's range.
    ///
    /// A partition that cannot be read stays in the cursor, at -1 (the end) if its position is
    /// unknown.
    private func begin() async throws(ConsoleError) -> RecordScan {
        var scan = emptyScan
        if !filter.isEmpty || !conditions.isEmpty {
            scan.filter = try await client.worker.run { [filter, conditions] in
                Result { () throws(RecordFilter.Invalid) in
                    try RecordFilter(text: filter, conditions: conditions)
                }
            }.mapError { ConsoleError(400, $0.message) }.get()
        }
        let time: Int64? = if case .time(let time) = start { time } else { nil }
        let bounds = await client.bounds(
            of: partitions,
            in: topic,
            time: time,
            isReadCommitted: isReadCommitted
        )
        for index in partitions {
            do throws(ConsoleError) {
                guard let found = try bounds[index]?.get() else { continue }
                let (first, end) = (Offset(found.start), Offset(found.end))
                let wanted =
                    time == nil ? start.offset(in: index) : found.atTime.map { Offset($0) } ?? end
                if case .at = start, (0..<first).contains(wanted) {
                    let message = "the records before offset \(first) are deleted"
                    scan.errors.append(.init(index, message, isSkipped: true))
                }
                let position = wanted < 0 ? end : max(wanted, first)
                scan.partitions.append(
                    start.isBackwards
                        ? .init(index, from: first, to: min(position, end))
                        : .init(index, from: position, to: end)
                )
            } catch {
                if error.status == 403 { throw error }
                // Without its offset of that time, the cursor goes on from the partition's end.
                scan.errors.append(.init(index, error.message, isSkipped: time != nil))
                scan.partitions.append(.init(index, from: start.offset(in: index), to: nil))
            }
        }
        // A scan that ends at a limit must not always leave out the same partitions.
        let turn = Int(
            client.cluster.loop.clock.wall.rawValue.magnitude
                % UInt64(max(1, scan.partitions.count))
        )
        scan.partitions = Array(scan.partitions[turn...] + scan.partitions[..<turn])
        return scan
    }
}
