import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// `chronik consume --group`: commits each record's offset once it is printed.
struct GroupConsumption {
    private let context: CommandContext
    private let bounds: ReadBounds
    private let queries: GroupQueries
    private let member: ConsumerMembership
    private let reader: TopicReader
    private var selection: TopicSelection
    private var printer: RecordPrinter
    /// The committed offsets of the partitions that are being read.
    private var committed: GroupQueries.Offsets = [:]

    init(
        group: String,
        _ selection: TopicSelection,
        _ bounds: ReadBounds,
        _ printer: RecordPrinter
    ) {
        (context, self.bounds) = (bounds.context, bounds)
        (self.selection, self.printer) = (selection, printer)
        var generator = context.platform.makeGenerator()
        let cluster = bounds.cluster
        queries = GroupQueries(client: BatchClient(context, cluster))
        member = ConsumerMembership(group: group, memberID: .init(from: &generator), in: cluster)
        reader = TopicReader(ranges: [:], readCommitted: bounds.isCommitted, in: cluster)
    }

    mutating func run() async throws {
        // Printed records must be committed before the process ends.
        context.interrupt.handle()
        var failure: (any Error)?
        do { try await consume() } catch { failure = error }
        let assigned = member.partitions.sorted()
        await member.leave()
        if let failure { throw failure }
        if context.interrupt.isRequested { throw CommandError(nil, exitCode: .interrupted) }
        if printer.left > 0 { await bounds.noteOpenTransactions(in: assigned) }
    }

    private mutating func consume() async throws {
        var waiting = RetryWindow()
        while printer.left > 0, !context.interrupt.isRequested {
            if bounds.follows { await selection.refresh() }
            try await member.maintain(topics: selection.topics, isEager: reader.isDone)
            try await readAssignment()
            guard reader.isDone else {
                waiting = RetryWindow()
                try await printRound()
                continue
            }
            try await commit(reader.positions)
            if !bounds.follows, try await hasItsShare(&waiting) { return }
            await context.interrupt.sleep(for: .milliseconds(100), on: context.loop)
        }
    }

    /// The options choose the start only where the group has no offset.
    private mutating func readAssignment() async throws {
        reader.keep(only: member.partitions)
        committed = committed.filter { member.partitions.contains($0.key) }
        let added = member.partitions.filter { reader.positions[$0] == nil }.sorted()
        guard !added.isEmpty else { return }
        let stored = try await queries.committed([member.group])[member.group]?.get() ?? [:]
        var ranges = try await bounds.ranges(of: added)
        for (partition, range) in ranges {
            guard let offset = stored[partition] else { continue }
            ranges[partition] = offset..<max(offset, range.upperBound)
            committed[partition] = offset
        }
        reader.add(ranges)
    }

    private mutating func printRound() async throws {
        var failure: (any Error)?
        do { try await printer.printRound(of: reader) } catch { failure = error }
        // The reader is ahead after a transaction's marker, and the printer is ahead within a
        // fetch.
        try await commit(reader.positions.merging(printer.positions, uniquingKeysWith: max))
        if let failure { throw failure }
    }

    private mutating func commit(_ positions: GroupQueries.Offsets) async throws {
        let moved = positions.filter { committed[$0.key] != $0.value }
        guard !moved.isEmpty else { return }
        let results = try await queries.commit(moved, in: member.group, as: member)
        committed.merge(moved) { $1 }
        guard let error = moved.keys.sorted().compactMap({ results[$0]?.error }).first else {
            return
        }
        let removed: [ErrorCode?] = [.unknownMemberId, .staleMemberEpoch, .fencedMemberEpoch]
        guard removed.contains(error.code) else { throw error }
        let lost = CommandError(
            "printed records were not committed (\(error)), so the group may deliver them again",
            remedy: "read the output faster, or raise the group's consumer.session.timeout.ms"
        )
        // The next heartbeat joins again.
        guard bounds.follows, printer.left > 0, !context.interrupt.isRequested else { throw lost }
        context.output.report(lost)
    }

    private func hasItsShare(_ waiting: inout RetryWindow) async throws -> Bool {
        if member.partitions.count == selection.partitions.count { return true }
        if try await member.isReconciled() { return true }
        let now = context.loop.clock.monotonic
        guard waiting.allowsRetry(at: now, timeout: bounds.cluster.settings.retryTimeout) else {
            throw CommandError(
                "other members of the group have not handed over this one's partitions",
                remedy: "see `chronik group describe`; --retry-timeout sets how long to wait"
            )
        }
        return false
    }
}
