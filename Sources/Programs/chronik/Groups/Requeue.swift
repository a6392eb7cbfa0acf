import Compression
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Sends dead letters back, and commits a position only after all letters before it are dealt with.
final class Requeue {
    private static let maxListed = 100

    /// The letters that their topics have acknowledged, by topic.
    private(set) var sent: [String: Int] = [:]
    private let group: String
    private let skipsMissing: Bool
    private let client: BatchClient
    private var producers: [String: TopicProducer] = [:]
    private var passedOver = 0

    /// The consumer group that holds the positions.
    private var progressGroup: String { "chronik-requeue-" + group }
    private var context: CommandContext { client.context }

    init(_ group: String, skipsMissing: Bool, _ client: BatchClient) {
        self.group = group
        self.skipsMissing = skipsMissing
        self.client = client
    }

    /// They end where the topic ends now, so a record that fails again waits for the next run.
    func readers(of topic: TopicInfo) async throws(ClientError) -> [DeadLetterReader] {
        let cluster = client.cluster
        let committed = try await GroupQueries(client: client).committed([progressGroup])
        let positions = try committed[progressGroup]?.get() ?? [:]
        let starts = try await OffsetLookup(.earliest, in: cluster).offsets(of: topic.partitions)
        let ends = try await OffsetLookup(.latest, readCommitted: true, in: cluster)
            .offsets(of: topic.partitions)
        return topic.partitions.compactMap { partition in
            let (first, end) = (max(0, starts[partition] ?? 0), ends[partition] ?? 0)
            // A position beyond the end is of an earlier topic of this name.
            let start = positions[partition].flatMap { $0 <= end ? max($0, first) : nil } ?? first
            guard start < end else { return nil }
            return DeadLetterReader(start..<end, of: partition, group: group, client)
        }
    }

    /// A letter that its topic refuses stops its partition, and the others go on.
    func run(_ readers: [DeadLetterReader]) async throws {
        context.interrupt.handle()
        // Nothing is sent unless the progress can be stored.
        for reader in readers { try await commit(reader.rest.lowerBound, of: reader.partition) }
        for var reader in readers {
            while let letters = try await reader.next() {
                let stop = await send(letters[...], of: reader.partition)
                try await commit(stop ?? reader.rest.lowerBound, of: reader.partition)
                if context.interrupt.isRequested { throw CommandError(nil, exitCode: .interrupted) }
                if stop != nil { break }
            }
        }
        guard passedOver > 0 else { return }
        client.failures.add(
            CommandError(
                "\(counted(passedOver, "letter")) could not be sent back; the dead-letter topic "
                    + "still has them",
                remedy: "letters hold a copy only while the group's "
                    + "errors.deadletterqueue.copy.record.enable is true; `chronik consume "
                    + "--offset` reads an original while its topic retains it"
            )
        )
    }

    /// Returns the offset of the first letter that is not dealt with, if there is one.
    private func send(_ letters: ArraySlice<DeadLetter>, of place: TopicPartition) async -> Int64? {
        var rest = letters
        while let first = rest.first {
            if context.interrupt.isRequested { return first.offset }
            guard let source = first.source else {
                if case .unusable(let reason) = first.content { passOver(first, of: place, reason) }
                rest.removeFirst()
                continue
            }
            // One partition acknowledges in order, so its count tells which letter has failed.
            let run = rest.prefix { $0.source == source }
            let before = sent[source.topic] ?? 0
            do {
                try await send(run, to: source, from: place)
            } catch {
                let failed = rest.dropFirst((sent[source.topic] ?? 0) - before).first ?? first
                report(error, at: failed.offset, of: place)
                return failed.offset
            }
            rest = rest.dropFirst(run.count)
        }
        return nil
    }

    private func send(
        _ letters: ArraySlice<DeadLetter>,
        to source: TopicPartition,
        from place: TopicPartition
    ) async throws {
        let producer: TopicProducer
        do {
            producer = try await self.producer(of: source.topic)
        } catch let error as ClientError
            where skipsMissing && error.code == .unknownTopicOrPartition
        {
            for letter in letters { passOver(letter, of: place, "\(error)") }
            return
        }
        let before = producer.acknowledged
        defer {
            let count = producer.acknowledged - before
            if count > 0 { sent[source.topic, default: 0] += count }
            if count < letters.count { producers[source.topic] = nil }
        }
        try await producer.send(
            letters.compactMap { letter in
                guard case .copy(var message, _) = letter.content else { return nil }
                // A topic that was made anew may have fewer partitions.
                message.partition = source.partition % producer.partitionCount
                return message
            }
        )
    }

    private func producer(of topic: String) async throws -> TopicProducer {
        if let producer = producers[topic] { return producer }
        // Asked first, because the producer would have a missing topic created.
        guard try await !client.cluster.metadata(of: [topic]).topic(topic).isInternal else {
            throw CommandError("topic \(topic) holds the brokers' own state")
        }
        let producer = try await TopicProducer(topic: topic, codec: .none, in: client.cluster)
        producers[topic] = producer
        return producer
    }

    private func passOver(_ letter: DeadLetter, of place: TopicPartition, _ reason: String) {
        passedOver += 1
        if passedOver <= Self.maxListed {
            context.output.warn("offset \(letter.offset) of \(place) is not sent back: \(reason)")
        } else if passedOver == Self.maxListed + 1 {
            context.output.warn("further letters that are not sent back are only counted")
        }
    }

    private func report(_ error: any Error, at offset: Int64, of place: TopicPartition) {
        let cause = CommandError(error)
        let isMissing = (error as? ClientError)?.code == .unknownTopicOrPartition
        let skip =
            "`chronik group seek \(progressGroup.wireText) --topic \(place.topic):"
            + "\(place.partition) --shift 1` passes over this letter"
        client.failures.add(
            CommandError(
                "stopped at offset \(offset) of \(place): \(cause.message ?? "")",
                remedy: isMissing
                    ? "create the topic and run this again, or add --skip-missing"
                    : (cause.remedy.map { "\($0), and run this again; " } ?? "") + skip,
                exitCode: cause.exitCode
            )
        )
    }

    private func commit(_ offset: Int64, of partition: TopicPartition) async throws(ClientError) {
        let results = try await GroupQueries(client: client)
            .commit([partition: offset], in: progressGroup)
        try results[partition]?.get()
    }
}
