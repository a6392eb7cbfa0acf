import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

enum LinkVerify: Command {
    static let last = Option<Int64>(
        "--last",
        .integer(1...Int64.max),
        "Only so many offsets at the end of each partition [all]."
    )
    static let spec = CommandSpec(
        "verify",
        "Reads the topics from both clusters, and compares their records.",
        details: """
            It compares the offsets, timestamps, keys, values and headers that a read_committed \
            consumer gets, as far as both clusters have them, and lists the link's other \
            differences. Exits with 1 if records differ, or a difference would stop a cut-over.
            """,
        parameters: [LinkClient.name, LinkClient.topics, last, Differences.accept]
            + LinkSource.parameters
    )

    private struct Check: Sendable {
        let id: TopicPartition
        let range: Range<Int64>
        let isCompacted: Bool
        let lostAtSource: [ClosedRange<Int64>]
    }

    static func run(_ context: CommandContext) async throws {
        let client = try LinkClient(context)
        let link = try await client.readWhole()
        let topics = try client.selectedTopics(of: link)
        let here = try await context.connect()
        let source = try await LinkSource.connect(to: link, context)
        let hidden = try await HiddenState(at: source, of: link, patterns: client.patterns)
        var differences = try await Differences(in: client.compare(), with: hidden, context)
        if !client.patterns.isEmpty {
            differences.restrict(toTopics: NameFilter(include: client.patterns))
        }
        differences.passPauses(of: Set(topics.filter { $0.state == "paused" }.map(\.name)))
        let policy = { ConfigValues.Key(resource: .topic, name: $0, key: "cleanup.policy") }
        let policies = try await ConfigValues(client: here).read(topics.map { policy($0.name) })
        var table = Table(["topic", "status", "records", "compacted", "unchecked", "difference"])
        var (differing, missing): ([String], [String]) = ([], [])
        for (index, topic) in topics.enumerated() {
            context.output.progress(topic.name, done: Int64(index), of: Int64(topics.count))
            var result = Outcome(difference: "the source does not have the topic")
            do {
                result = try await verify(
                    topic,
                    isCompacted: policies[policy(topic.name)]?.text?.split(separator: ",")
                        .contains("compact") == true,
                    isWhole: !link.hasStartTime && !topic.isPromoted,
                    last: context.arguments[last] ?? .max,
                    here: here,
                    source: source.cluster
                )
                if result.difference != nil { differing.append(topic.name) }
            } catch let error as ClientError where error.code == .unknownTopicOrPartition {
                guard
                    try await !source.cluster.metadata(of: nil).topics.contains(where: {
                        $0.name == topic.name
                    })
                else { throw error }
                missing.append(topic.name)
            }
            if result.extra > 0 {
                context.output.warn(
                    "\(topic.name) has \(counted(result.extra, "record")) here that the source has lost"
                )
            }
            table.append([
                .text(topic.name), .text(result.status),
                .integer(result.equal), .integer(result.compacted), .integer(result.unchecked),
                .text(result.difference),
            ])
        }
        let rows =
            (table.json.arrayValue ?? [])
            + (differences.obstacles.isEmpty ? [] : [row(of: differences)])
        context.output.print(differences.below(table.text, json: .array(rows)))
        differences.warn(context.output)
        let accepted = context.arguments.all(Differences.accept)
        try check(differing: differing, missing: missing, accepting: accepted)
        if let refusal = differences.refusal("a cut-over would stop") { throw refusal }
    }

    /// Throws for topics whose records differ, or that the source no longer has.
    private static func check(
        differing: [String],
        missing: [String],
        accepting ids: [String]
    ) throws {
        guard differing.isEmpty else {
            throw CommandError(
                "the clusters differ in \(abridged(differing + missing))",
                remedy: "to copy a mirrored topic anew, delete it here"
            )
        }
        let missing = missing.filter { !ids.contains("\(StateKind.topic.rawValue):\($0)") }
        guard missing.isEmpty else {
            throw CommandError(
                "the source no longer has \(abridged(missing))",
                remedy:
                    "keep the records with `chronik link failover --topic`, or delete the topic here"
            )
        }
    }

    /// The JSON is an array of topics, so differences that stop get a last row, for the topic `*`.
    private static func row(of differences: Differences) -> JSONValue {
        .object([
            "topic": .string("*"), "status": .string("different"),
            "records": .integer(0), "compacted": .integer(0), "unchecked": .integer(0),
            "difference": .string(abridged(differences.obstacles.map(\.id))),
            "differences": differences.json,
        ])
    }

    private struct Outcome {
        var equal: Int64 = 0
        var compacted: Int64 = 0
        /// The source's offsets after the compared ones: lag, or behind an open transaction.
        var unchecked: Int64 = 0
        var extra: Int64 = 0
        var difference: String?

        var status: String { difference != nil ? "different" : extra > 0 ? "superset" : "equal" }

        mutating func note(_ text: String?, in id: TopicPartition) {
            difference = difference ?? text.map { "partition \(id.partition): \($0)" }
        }
    }

    /// With `isWhole`, this cluster must have the source's oldest record.
    private static func verify(
        _ topic: LinkView.Topic,
        isCompacted: Bool,
        isWhole: Bool,
        last: Int64,
        here: ClusterClient,
        source: ClusterClient
    ) async throws -> Outcome {
        let ids = topic.partitions.map(\.id)
        let sourceCount = try await source.metadata(of: [topic.name]).topic(topic.name).partitions
            .count
        // This cluster is read first, so that the source's offsets are at least as high.
        let ours = try await LogExtent.all(of: ids, in: here)
        let theirs = try await LogExtent.all(of: Array(ids.prefix(sourceCount)), in: source)
        var (outcome, checks) = (Outcome(), [Check]())
        if sourceCount > ids.count {
            outcome.difference = "the source has \(sourceCount) partitions"
        }
        for partition in topic.partitions {
            guard let own = ours[partition.id], let other = theirs[partition.id] else { continue }
            let copied = topic.isPromoted ? partition.promotionOffset ?? own.end : own.end
            if copied > other.end {
                outcome.note("the source ends at \(other.end), before \(copied)", in: partition.id)
            }
            if isWhole, own.start > other.start {
                outcome.note(
                    "the source starts at \(other.start), before \(own.start)",
                    in: partition.id
                )
            }
            let end = max(0, min(copied, own.lastStable, other.lastStable))
            outcome.unchecked &+= max(0, other.end - max(end, other.start))
            let start = try await LastOffsets(partition: partition.id, cluster: here)
                .start(ofLast: last, from: min(end, max(own.start, other.start)), to: end)
            checks.append(
                Check(
                    id: partition.id,
                    range: start..<end,
                    isCompacted: isCompacted,
                    lostAtSource: partition.lostAtSource
                )
            )
        }
        let results = await here.concurrently(checks) { check async throws(ClientError) in
            try await compare(check, here: here, source: source)
        }
        let after = try await OffsetLookup(.latest, readCommitted: true, in: here).offsets(of: ids)
        for (check, result) in zip(checks, results) {
            var comparison = try result.get()
            if after[check.id] == check.range.upperBound { comparison.requireLatestValues() }
            outcome.equal += comparison.equal
            outcome.extra += comparison.extra
            outcome.compacted += comparison.compacted
            outcome.note(comparison.difference, in: check.id)
        }
        return outcome
    }

    private static func compare(
        _ check: Check,
        here: ClusterClient,
        source: ClusterClient
    ) async throws(ClientError) -> RecordComparison {
        var comparison = RecordComparison(
            isCompacted: check.isCompacted,
            lostAtSource: check.lostAtSource
        )
        var (ours, theirs) = (
            RecordCursor(check.id, check.range, in: here),
            RecordCursor(check.id, check.range, in: source)
        )
        var (own, other) = (try await ours.next(), try await theirs.next())
        while own != nil || other != nil, comparison.difference == nil {
            let offset = min(own?.offset.rawValue ?? .max, other?.offset.rawValue ?? .max)
            let (isHere, isThere) = (
                own?.offset.rawValue == offset, other?.offset.rawValue == offset
            )
            if offset >= max(ours.floor, theirs.floor) {
                comparison.add(here: isHere ? own : nil, source: isThere ? other : nil)
            }
            if isHere { own = try await ours.next() }
            if isThere { other = try await theirs.next() }
        }
        return comparison
    }
}
