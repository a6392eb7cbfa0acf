import Bytes
import Compression
import KafkaProtocol

/// Sends a share group's dead letters back to their topics, for the command and for the console.
///
/// A position is committed only after all earlier letters are sent or skipped.
package final class Requeue {
    /// Why one letter cannot be sent back.
    package struct Refusal: Error, CustomStringConvertible {
        package let description: String
    }

    /// The result of a dry run.
    package struct Survey: Sendable {
        /// The counts per source topic; a plan must show them, since any writer of letters chooses
        /// the topic.
        package var letters: [String: Int] = [:]
        package var unusable = 0
        /// The ranges that were examined.
        package var progress: [RequeueProgress] = []
        /// False if the transport stopped the survey early.
        package var isComplete = true
    }

    package struct Outcome: Sendable {
        /// The letters that their topics have acknowledged, by topic.
        package var sent: [String: Int] = [:]
        package var passedOverCount = 0
        /// The first hundred skipped letters, as sentences.
        package var passedOver: [String] = []
        /// The letters that their topics have refused; each stops its partition.
        package var stops: [(partition: TopicPartition, offset: Int64, error: any Error)] = []
        /// False if the transport stopped the run early.
        package var isComplete = true
    }

    private static let maxListed = 100
    private static let batchBytes = 256 << 10
    /// Tried in this order on a record that is too large: it may have come compressed.
    private static let compressors = [
        Compressor(.none), Compressor(.zstd), Compressor(.gzip, level: 9),
        Compressor(.zstd, level: 19),
    ]

    /// Also valid after a run has thrown.
    package private(set) var outcome = Outcome()
    private let group: String
    private let skipsMissing: Bool
    private let transport: any RequeueTransport

    /// With `skipsMissing`, letters whose topic is deleted are skipped.
    package init(_ group: String, skipsMissing: Bool, over transport: any RequeueTransport) {
        self.group = group
        self.skipsMissing = skipsMissing
        self.transport = transport
    }

    /// The consumer group that holds the positions.
    package static func progressGroup(of group: String) -> String { "chronik-requeue-" + group }

    /// Each range ends at its partition's current end, so a record that fails again waits for the
    /// next run.
    package func progress(in partitions: [TopicPartition]) async throws -> [RequeueProgress] {
        let commits = try await transport.commits(of: Self.progressGroup(of: group), in: partitions)
        let bounds = try await transport.bounds(of: partitions)
        return partitions.map { RequeueProgress(of: $0, in: bounds[$0] ?? 0..<0, commits[$0]) }
    }

    // MARK: All letters

    package func survey(_ partitions: [RequeueProgress]) async throws -> Survey {
        var survey = Survey()
        for var progress in partitions where !progress.rest.isEmpty && survey.isComplete {
            var unread = progress
            while !unread.rest.isEmpty, survey.isComplete {
                let (letters, next) = try await nextLetters(of: unread)
                for letter in letters {
                    guard let topic = letter.source?.topic else {
                        survey.unusable += 1
                        continue
                    }
                    survey.letters[topic, default: 0] += 1
                }
                unread.advance(to: next)
                survey.isComplete = !transport.shouldStop
            }
            progress.end(at: unread.rest.lowerBound)
            survey.progress.append(progress)
        }
        survey.isComplete = survey.progress == partitions.filter { !$0.rest.isEmpty }
        return survey
    }

    /// A letter that its topic refuses stops its partition, and the others go on.
    package func run(_ partitions: [RequeueProgress]) async throws {
        // Nothing is sent unless the progress can be stored.
        for progress in partitions where !progress.rest.isEmpty { try await commit(progress) }
        for var progress in partitions {
            while !progress.rest.isEmpty, !isStopped() {
                let (letters, next) = try await nextLetters(of: progress)
                let stop = await send(letters[...], of: progress.partition)
                progress.advance(to: stop ?? next)
                try await commit(progress)
                if stop != nil { break }
            }
        }
    }

    // MARK: One letter

    /// - Throws: A ``Refusal``, unless the group has a letter there that can be sent back.
    package func letter(at offset: Int64, of partition: TopicPartition) async throws -> DeadLetter {
        let location = "offset \(offset) of \(partition)"
        var records: [Record] = []
        if try await transport.bounds(of: [partition])[partition]?.contains(offset) == true {
            records = try await transport.read(offset..<offset + 1, of: partition).records
        }
        guard let letter = records.first.map(DeadLetter.init), letter.offset == offset,
            letter.belongs(to: group)
        else { throw Refusal(description: "the group has no letter at \(location)") }
        if case .unusable(let reason) = letter.content {
            throw Refusal(description: "\(location) cannot be sent back: \(reason)")
        }
        return letter
    }

    /// Sends one letter, even if it was sent before; a later run skips it.
    package func run(_ letter: DeadLetter, in progress: RequeueProgress) async throws {
        guard let after = progress.adding(letter.offset) else {
            throw Refusal(
                description: "too many letters of \(progress.partition) were sent back one by one;"
                    + " send all, or move \(Self.progressGroup(of: group)) past those you keep"
            )
        }
        try await commit(progress)
        if await send([letter], of: progress.partition) == nil { try await commit(after) }
    }

    // MARK: Sending

    private func isStopped() -> Bool {
        if transport.shouldStop { outcome.isComplete = false }
        return !outcome.isComplete
    }

    private func nextLetters(
        of progress: RequeueProgress
    ) async throws -> (letters: [DeadLetter], next: Int64) {
        let (records, next) = try await transport.read(progress.rest, of: progress.partition)
        let letters = records.map(DeadLetter.init)
        return (letters.filter { $0.belongs(to: group) && !progress.isDone($0.offset) }, next)
    }

    /// Returns the offset of the first letter that was neither sent nor skipped, if there is one.
    private func send(
        _ letters: ArraySlice<DeadLetter>,
        of partition: TopicPartition
    ) async -> Int64? {
        var rest = letters
        while let first = rest.first {
            if isStopped() { return first.offset }
            guard let source = first.source else {
                if case .unusable(let reason) = first.content {
                    passOver(first, of: partition, reason)
                }
                rest.removeFirst()
                continue
            }
            var run = rest.prefix { $0.source == source }
            rest = rest.dropFirst(run.count)
            do {
                try await send(&run, to: source, from: partition)
            } catch {
                outcome.stops.append((partition, run.first?.offset ?? first.offset, error))
            }
            if let unsent = run.first { return unsent.offset }
        }
        return nil
    }

    /// Removes the letters that were sent or skipped from `letters`.
    private func send(
        _ letters: inout ArraySlice<DeadLetter>,
        to source: TopicPartition,
        from partition: TopicPartition
    ) async throws {
        guard let count = try await transport.partitionCount(of: source.topic), count > 0 else {
            let missing = ClientError.refused(.unknownTopicOrPartition, "topic \(source.topic)")
            guard skipsMissing else { throw missing }
            while let letter = letters.popFirst() { passOver(letter, of: partition, "\(missing)") }
            return
        }
        // A recreated topic may have fewer partitions.
        let target = TopicPartition(topic: source.topic, partition: source.partition % count)
        var (maxCount, compressors) = (letters.count, Self.compressors[...])
        while !letters.isEmpty, !isStopped(), let compressor = compressors.first {
            let batch = Self.batch(of: letters.prefix(maxCount))
            let (acknowledged, error) = await transport.produce(
                batch,
                to: target,
                compressedBy: compressor
            )
            if acknowledged > 0 {
                outcome.sent[source.topic, default: 0] += acknowledged
                letters = letters.dropFirst(acknowledged)
                (maxCount, compressors) = (min(2 * maxCount, letters.count), Self.compressors[...])
            }
            guard let error else { continue }
            let refused = batch.count - acknowledged
            if refused == 1 { compressors.removeFirst() }
            guard (error as? ClientError)?.code == .messageTooLarge, !compressors.isEmpty else {
                throw error
            }
            maxCount = max(1, refused / 2)
        }
    }

    /// The leading letters that fit in one batch, and at least the first.
    private static func batch(of letters: ArraySlice<DeadLetter>) -> [TopicProducer.Message] {
        var (batch, bytes) = ([TopicProducer.Message](), 0)
        for letter in letters {
            guard case .copy(let message, _) = letter.content else { break }
            bytes += message.headers.reduce(
                16 + (message.key?.count ?? 0) + (message.value?.count ?? 0)
            ) { $0 + 2 + $1.key.utf8.count + ($1.value?.count ?? 0) }
            if bytes > batchBytes, !batch.isEmpty { break }
            batch.append(message)
        }
        return batch
    }

    private func passOver(_ letter: DeadLetter, of partition: TopicPartition, _ reason: String) {
        outcome.passedOverCount += 1
        guard outcome.passedOver.count < Self.maxListed else { return }
        outcome.passedOver.append(
            "offset \(letter.offset) of \(partition) is not sent back: \(reason)"
        )
    }

    private func commit(_ progress: RequeueProgress) async throws {
        try await transport.commit(
            progress.commit,
            of: progress.partition,
            in: Self.progressGroup(of: group)
        )
    }
}
