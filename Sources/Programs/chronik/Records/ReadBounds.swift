import Arguments
import KafkaClient
import KafkaProtocol

/// Where the options of `consume` start and end each partition.
struct ReadBounds {
    let context: CommandContext
    let cluster: ClusterClient

    var follows: Bool { context.arguments[ConsumeCommand.follow] }
    var isCommitted: Bool { context.arguments[ConsumeCommand.readCommitted] ?? true }

    /// The offsets to read of each partition.
    func ranges(of chosen: [TopicPartition]) async throws -> [TopicPartition: Range<Int64>] {
        let arguments = context.arguments
        func offsets(at position: OffsetLookup.Position) async throws -> [TopicPartition: Int64] {
            try await OffsetLookup(position, readCommitted: isCommitted, in: cluster).offsets(
                of: chosen
            )
        }
        func offsets(at option: Option<String>) async throws -> [TopicPartition: Int64]? {
            guard let time = try context.time(option) else { return nil }
            return try await offsets(at: .time(time)).filter { $0.value >= 0 }
        }
        // The ends are read first, so a record that arrives between the lookups lies beyond them.
        let (latest, earliest) = (try await offsets(at: .latest), try await offsets(at: .earliest))
        let (starts, stops) = (
            try await offsets(at: ConsumeCommand.since), try await offsets(at: ConsumeCommand.until)
        )
        if case .at(let wanted) = arguments[ConsumeCommand.offset], let end = latest.values.max(),
            wanted > end,
            arguments[ConsumeCommand.group] == nil
        {
            throw CommandError("offset \(wanted) is beyond the end, which is \(end)")
        }
        let wanted =
            arguments[ConsumeCommand.last].map(StartOffset.beforeEnd)
            ?? arguments[ConsumeCommand.offset]
        var ranges: [TopicPartition: Range<Int64>] = [:]
        for partition in chosen {
            let (first, end) = (max(0, earliest[partition] ?? 0), max(0, latest[partition] ?? 0))
            let last = LastOffsets(partition: partition, cluster: cluster)
            var start =
                switch wanted ?? .beginning {
                case .beginning: first
                // An offset below `first` stays, so that the reader reports what was deleted.
                case .at(let offset): min(offset, end)
                case .beforeEnd(let count):
                    try await last.start(ofLast: count, from: first, to: end)
                }
            if let starts { start = starts[partition] ?? end }
            let stop = follows ? .max : min(end, stops?[partition] ?? end)
            ranges[partition] = start..<max(start, stop)
        }
        return ranges
    }

    /// Notes which records `read_committed` hides; a failed lookup does not fail the command.
    func noteOpenTransactions(in chosen: [TopicPartition]) async {
        // The ends are read first, so that a record that arrives in between does not count as
        // hidden.
        guard isCommitted,
            let ends = try? await OffsetLookup(.latest, in: cluster).offsets(of: chosen),
            let stable = try? await OffsetLookup(.latest, readCommitted: true, in: cluster)
                .offsets(of: chosen)
        else { return }
        let hidden = chosen.compactMap { partition -> String? in
            guard let first = stable[partition], let end = ends[partition], first >= 0, first < end
            else { return nil }
            return "offsets \(first) to \(end - 1) of \(partition)"
        }
        guard let first = hidden.first else { return }
        let others = hidden.count > 1 ? ", and some of \(hidden.count - 1) more partitions" : ""
        context.output.note(
            "An open transaction hides \(first)\(others); see `chronik txn list`, "
                + "or add --isolation read_uncommitted."
        )
    }
}
