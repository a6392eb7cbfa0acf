import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// A share group's progress in one partition; an unknown figure is `nil`.
struct ShareFigures {
    /// The leader gave an error in place of the figures.
    var hasFailed = false
    /// Every record before this offset is settled.
    var start: Int64?
    var backlog: Int64?
    // Kafka's protocol has none of the following figures.
    var inFlight: Int64?
    var waiting: Int64?
    var redeliveries: Int64?
    var deadLetters: Int64?
    var ready: Int64?
    var archiving: Int64?
    var expired: Int64?
    var discarded: Int64?
    var oldestAgeMilliseconds: Milliseconds?
}

extension Collection<ShareFigures> {
    /// A sentence for a plan that changes these partitions, if workers may hold jobs; else empty.
    var lockWarning: String {
        // A broker that reports no locks has no HTTP port either.
        let count = contains(where: \.hasFailed) ? nil : compactMap(\.inFlight).reduce(0, +)
        return LockedJobs.warning(count).map { " \($0)" } ?? ""
    }
}

/// Reads and sets the start offsets of share groups.
struct ShareGroupQueries {
    typealias Partitions = [TopicPartition: ShareFigures]

    let client: BatchClient

    /// The start offsets and backlogs; a partition with an error is reported, and has neither.
    func progress(
        of ids: [String]
    ) async throws(ClientError) -> [String: Result<Partitions, ClientError>] {
        var errors: [String: [ClientError]] = [:]
        let found: [String: Result<Partitions, ClientError>] = try await client.ask(
            about: ids,
            .coordinator(.group, \.self)
        ) {
            DescribeShareGroupOffsetsRequest(groups: $0)
        } entries: { response, _ in
            response.groups.map { group in
                var partitions: Partitions = [:]
                var failed: [ClientError] = []
                let subject = "group \(group.groupId)"
                for topic in group.topics {
                    for entry in topic.partitions {
                        let id = TopicPartition(
                            topic: topic.topicName,
                            partition: entry.partitionIndex
                        )
                        let isValid = entry.errorCode == 0
                        if !isValid {
                            failed.append(
                                .errorCode(entry.errorCode, "\(subject), partition \(id)")
                            )
                        }
                        partitions[id] = ShareFigures(
                            hasFailed: !isValid,
                            start: isValid && entry.startOffset >= 0 ? entry.startOffset : nil,
                            backlog: isValid && entry.lag >= 0 ? entry.lag : nil,
                            inFlight: entry.lockedJobs
                        )
                    }
                }
                errors[group.groupId] = failed
                var entry = BatchClient.Entry(group.groupId, partitions, group, subject)
                // The coordinator reports a leader that has died as a timeout.
                entry.isPartial = failed.compactMap(\.code).contains {
                    $0.isTransient || $0 == .requestTimedOut
                }
                return entry
            }
        }
        for error in ids.flatMap({ errors[$0] ?? [] }) {
            client.failures.add(error)
        }
        return found
    }

    /// Adds the figures that only Chronik's admin port has, or prints a note on why they are missing.
    func addDeliveryFigures(to partitions: inout Partitions, of group: String) async {
        let context = client.context
        let missing = "note: all figures but the start and the lag are unknown"
        guard context.target.adminPorts.values.contains(where: { $0 != .unknown }) else {
            return context.output.note("\(missing): Kafka's protocol does not have them")
        }
        do {
            let details = try await AdminClient(context)
                .get("api/v1/group", query: ["id": group.wireText])
            for row in try details.list("offsets") {
                guard let figures = row.json["share"] else { continue }
                let id = try TopicPartition(
                    topic: row.text("topic"),
                    partition: row.id("partition")
                )
                partitions[id]?.inFlight = figures["in_flight"]?.integerValue
                partitions[id]?.waiting = figures["waiting"]?.integerValue
                partitions[id]?.redeliveries = figures["redeliveries"]?.integerValue
                partitions[id]?.deadLetters = figures["dead_letters"]?.integerValue
                partitions[id]?.ready = figures["ready"]?.integerValue
                partitions[id]?.archiving = figures["archiving"]?.integerValue
                partitions[id]?.expired = figures["expired"]?.integerValue
                partitions[id]?.discarded = figures["discarded"]?.integerValue
                partitions[id]?.oldestAgeMilliseconds = figures["oldest_age_ms"]?.integerValue.map(
                    Milliseconds.init(_:)
                )
            }
        } catch {
            let reason = CommandError(error).message ?? ""
            context.output.note("\(missing); they come from the console's API: \(reason)")
        }
    }

    /// Sets start offsets, which also forgets every delivery and acknowledgement after them.
    func alter(
        _ offsets: GroupQueries.Offsets,
        in group: String
    ) async throws(ClientError) -> [TopicPartition: Result<Void, ClientError>] {
        try await client.ask(about: offsets.keys.sorted(), .coordinator(.group) { _ in group }) {
            AlterShareGroupOffsetsRequest(group: group, starts: offsets.only($0))
        } entries: { response, batch in
            guard response.errorCode == 0 else {
                let (code, message) = (response.errorCode, response.errorMessage)
                return batch.map { .init($0, (), code: code, "group \(group)", message: message) }
            }
            return response.responses.flatMap { topic in
                topic.partitions.map {
                    let id = TopicPartition(topic: topic.topicName, partition: $0.partitionIndex)
                    return .init(id, (), code: $0.errorCode, "group \(group), partition \(id)")
                }
            }
        }
    }
}
