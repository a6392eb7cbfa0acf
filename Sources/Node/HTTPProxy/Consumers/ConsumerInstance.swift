import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import NodeClient
import NodeCore
import Patterns
import Platform
import Security

/// A consumer of Confluent's version 2: its membership and its positions.
///
/// It is used by whoever has its ``turn``.
final class ConsumerInstance: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    /// What the instance reads.
    enum Source {
        case nothing
        case topics([String])
        case pattern(Pattern)
        case partitions(Set<TopicPartition>)
    }

    private struct Frame: RecordRenderer.Frame {
        static let hasDetails = false
    }

    /// How long a revoked partition waits for the application's next request, which commits it.
    private static let revocationGrace = Nanoseconds.seconds(10)
    /// How long a new member asks often for its partitions.
    private static let eagerTime = Nanoseconds.seconds(10)

    let group: String
    let owner: Principal
    let settings: ConsumerSettings
    let turn = Turns(1)
    /// Fires when the instance is deleted.
    let end = Cancellation()
    var lastUse: MonotonicTime
    private(set) var source = Source.nothing
    private let member: ConsumerMembership
    /// The subscribed topics as of the last request; `nil` before the member has joined.
    private var subscription: (topics: [String: KafkaUUID], since: MonotonicTime)?
    private var matches: (version: UInt64, names: [String])?
    private var positions = ConsumerPositions()

    init(_ name: String, _ settings: ConsumerSettings, for call: ProxyCall) {
        (group, owner, self.settings, lastUse) = (
            call.path.group, call.caller.principal, settings, call.now
        )
        // After the loss of its node, an instance of the same name takes over the member's
        // partitions at once. Under a new id it would wait for the old member's session to end.
        let texts = (0..<4).map { ByteSlice("\($0) \(name) \(call.caller.principal)") }
        let hashes = texts.map { UInt64(UInt32(bitPattern: Partitioner.murmur2($0))) }
        let id = KafkaUUID(high: hashes[0] << 32 | hashes[1], low: hashes[2] << 32 | hashes[3])
        member = ConsumerMembership(group: group, memberID: id, in: call.client)
    }

    var partitions: Set<TopicPartition> {
        if case .partitions(let assigned) = source { assigned } else { member.partitions }
    }

    // MARK: The group

    /// Replaces what is read; a subscription and an assignment exclude each other.
    func read(_ new: Source, for call: ProxyCall) async throws {
        switch (source, new) {
        case (.topics, .partitions), (.pattern, .partitions), (.partitions, .topics),
            (.partitions, .pattern):
            throw ProxyError(
                .illegalState,
                "a consumer has a subscription or an assignment; delete its subscription first"
            )
        // A commit that fails must not tie the instance to its topics; the records come again.
        default: try? await commitIfAutomatic(for: call)
        }
        (source, matches) = (new, nil)
        if case .nothing = new { await leave() }
        forgetOtherPartitions()
    }

    func leave() async {
        await member.leave()
        subscription = nil
    }

    /// The subscribed topics, also those that do not exist.
    func topics(for call: ProxyCall) async throws -> [String] {
        switch source {
        case .nothing, .partitions: return []
        case .topics(let names): return names
        case .pattern(let pattern):
            let version = call.node.cluster.published.version
            if let matches, matches.version == version { return matches.names }
            let (image, access) = (call.node.cluster.image, call.access(.metadata))
            let names = try await call.work {
                image.sortedTopics.filter {
                    !$0.isInternal && pattern.matchesWhole($0.name) && access.isVisible($0.name)
                }.map(\.name)
            }
            matches = (version, names)
            return names
        }
    }

    /// Keeps the membership alive between requests.
    func heartbeatInBackground(now: MonotonicTime) async {
        let awaitsCommit = !partitions.isSuperset(of: positions.uncommitted.keys)
        guard !awaitsCommit || now - lastUse > Self.revocationGrace else { return }
        // The next request meets the error, if it lasts.
        try? await heartbeat(now: now)
    }

    private func heartbeat(now: MonotonicTime) async throws {
        guard let subscription, !end.isCancelled else { return }
        // This heartbeat confirms that the revoked partitions are no longer read.
        forgetOtherPartitions()
        let isEager = member.partitions.isEmpty && now - subscription.since < Self.eagerTime
        try await member.maintain(topics: subscription.topics, isEager: isEager)
        // A removed member's positions may have been moved by another member, or by a rewind.
        if member.epoch == 0 { positions.keep { _ in false } }
    }

    private func forgetOtherPartitions() { positions.keep(where: partitions.contains) }

    // MARK: Records

    /// Returns records as the items of a JSON list.
    func poll(
        within wait: Nanoseconds,
        maxBytes: Int64?,
        for call: ProxyCall
    ) async throws -> String {
        if case .nothing = source {
            throw ProxyError(
                .illegalState,
                "the consumer reads nothing; subscribe it to topics, or assign it partitions"
            )
        }
        let deadline = call.now + wait
        do {
            try await commitIfAutomatic(for: call)
        } catch {
            // Or the revoked partitions would wait for ever.
            forgetOtherPartitions()
            throw error
        }
        repeat {
            try await updateAssignment(for: call)
            // Short enough for the heartbeats, and for a deletion.
            let wait = min(max(0, deadline - call.now), .seconds(2))
            if let records = try await read(within: wait, maxBytes: maxBytes, for: call) {
                return records
            }
        } while call.now < deadline && !call.departure.isCancelled && !end.isCancelled
        return ""
    }

    private func updateAssignment(for call: ProxyCall) async throws {
        let names = try await topics(for: call)
        if !names.isEmpty || subscription != nil {
            let image = call.node.cluster.image
            let ids = Dictionary(
                uniqueKeysWithValues: names.map { ($0, image.topic($0)?.id ?? .zero) }
            )
            subscription = (ids, subscription?.since ?? call.now)
            try await heartbeat(now: call.now)
        }
        let image = call.node.cluster.image
        positions.forgetDeletedTopics(in: image)
        let added = partitions.filter {
            positions.next[$0] == nil && image.group(of: $0.topic, $0.partition) != nil
        }.sorted()
        guard !added.isEmpty else { return }
        let stored = try await commits(of: added, for: call).mapValues(\.offset)
        let reset = try await resetOffsets(of: added.filter { stored[$0] == nil }, for: call)
        positions.move(to: stored.merging(reset) { $1 }, in: image)
        positions.note(committed: stored)
    }

    private func read(
        within wait: Nanoseconds,
        maxBytes: Int64?,
        for call: ProxyCall
    ) async throws -> String? {
        let (held, revision) = (partitions, positions.revision)
        let before = positions.next.filter { held.contains($0.key) }
        guard !before.isEmpty else {
            await call.pause(min(wait, .milliseconds(100)))
            return nil
        }
        var reader = PartitionReader(settings.format, from: before, maxBytes: maxBytes, for: call)
        var frame = Frame()
        let outcome = try await reader.read(within: wait, in: &frame)
        call.loop.preconditionInEventLoop()
        let hasRecords = reader.renderer.count > 0
        if !hasRecords, let failure = outcome.failure,
            failure.code == .overQuota || failure == .noMemory
        {
            throw failure
        }
        let reset = try await resetOffsets(of: outcome.outOfRange, for: call)
        let image = call.node.cluster.image
        positions.forgetDeletedTopics(in: image)
        guard positions.revision == revision else { return nil }
        positions.move(to: reader.positions.merging(reset) { $1 }, in: image)
        guard hasRecords else { return nil }
        let starts = before.filter { reset[$0.key] == nil && reader.positions[$0.key] != $0.value }
        call.departure.onCancel { [weak self] in self?.positions.rewind(to: starts) }
        return reader.renderer.text
    }

    private func resetOffsets(
        of partitions: [TopicPartition],
        for call: ProxyCall
    ) async throws -> [TopicPartition: Int64] {
        if settings.reset == .none, let first = partitions.first {
            throw ProxyError(
                .offsetOutOfRange,
                "\(first) has no valid offset, and auto.offset.reset is none; set its position"
            )
        }
        return try await call.offsets(
            [.earliest, .smallest].contains(settings.reset) ? .earliest : .latest,
            of: partitions
        )
    }

    func requireHeld(_ partition: TopicPartition) throws {
        guard !partitions.contains(partition) else { return }
        throw ProxyError(
            .illegalState,
            "the consumer does not have \("\(partition)".wireText.quotedInput); assign it, or read until the group has"
        )
    }

    /// The partitions must be held.
    func seek(to offsets: [TopicPartition: Int64], in image: MetadataImage) {
        positions.forgetDeletedTopics(in: image)
        positions.move(to: offsets, in: image)
    }

    // MARK: Offsets

    /// A request shows that the application has processed the records of the one before it.
    func commitIfAutomatic(for call: ProxyCall) async throws {
        guard settings.commitsAutomatically else { return }
        do {
            try await commitPositions(for: call)
        } catch  where ProxyError(error).code == .illegalState && subscription != nil {
            // The member was removed, and the group delivers those records again.
        }
    }

    func commitPositions(for call: ProxyCall) async throws {
        positions.forgetDeletedTopics(in: call.node.cluster.image)
        try await commit(positions.uncommitted.mapValues { ($0, "") }, for: call)
    }

    func commit(
        _ offsets: [TopicPartition: (offset: Int64, metadata: String)],
        for call: ProxyCall
    ) async throws {
        guard !offsets.isEmpty else { return }
        var request = OffsetCommitRequest(group: group, offsets.mapValues(\.offset))
        for (index, topic) in request.topics.enumerated() {
            for (place, entry) in topic.partitions.enumerated() {
                let partition = TopicPartition(topic: topic.name, partition: entry.partitionIndex)
                request.topics[index].partitions[place].committedMetadata =
                    offsets[partition]?.metadata
            }
        }
        // Without its id, a removed member's commit would count as one from outside the group.
        if subscription != nil {
            (request.memberId, request.generationIdOrMemberEpoch) = (member.id, member.epoch)
        }
        let response = try await call.client.send(request, to: .group(group), versions: 9...9) {
            $0.topics.flatMap(\.partitions).map(\.errorCode)
        }
        for topic in response.topics {
            for entry in topic.partitions {
                try ClientError.check(
                    entry.errorCode,
                    "committing \(topic.name)-\(entry.partitionIndex)"
                )
            }
        }
        positions.note(committed: offsets.mapValues(\.offset))
    }

    func commits(
        of partitions: [TopicPartition],
        for call: ProxyCall
    ) async throws -> [TopicPartition: (offset: Int64, metadata: String)] {
        var request = OffsetFetchRequest(group: group, partitions)
        request.requireStable = true
        let response = try await call.client.send(request, to: .group(group), versions: 7...7) {
            [$0.errorCode] + $0.topics.flatMap(\.partitions).map(\.errorCode)
        }
        try ClientError.check(response.errorCode, "group \(group)")
        var found: [TopicPartition: (offset: Int64, metadata: String)] = [:]
        for topic in response.topics {
            for entry in topic.partitions {
                let partition = TopicPartition(topic: topic.name, partition: entry.partitionIndex)
                try ClientError.check(entry.errorCode, "the offset of \(partition)")
                if entry.committedOffset >= 0 {
                    found[partition] = (min(entry.committedOffset, .max - 1), entry.metadata ?? "")
                }
            }
        }
        return found
    }
}
