import Admin
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import KafkaWire
import NodeClient
import NodeCore
import Patterns
import Platform
import RecordAPIs
import RecordMessages
import Security

/// Serves a request for one consumer instance, in that instance's turn.
struct InstanceRoutes {
    /// An entry of a list of partitions in a request.
    private struct Entry: Sendable {
        let topic: String
        let partition: Int64
        let json: RequestJSON
    }

    private static let maxTopics = 1_000
    private static let maxTimes = 100
    private static let maxPartitions = 10_000

    let instance: ConsumerInstance
    let call: ProxyCall

    func respond() async throws -> AdminResponse {
        switch call.path.route {
        case .poll: return try await poll()
        case .subscription:
            return .v2(
                .object([
                    "topics": .array(
                        try await instance.topics(for: call).map { .string($0.wireText) }
                    )
                ])
            )
        case .assignments:
            return .v2(
                .object(["partitions": .array(instance.partitions.sorted().map { Self.json($0) })])
            )
        case .committed:
            let asked = try await partitions(in: "partitions").map(\.partition)
            let offsets = try await instance.commits(of: asked, for: call).sorted {
                $0.key < $1.key
            }.map { partition, commit -> JSONValue in
                Self.json(
                    partition,
                    [
                        ("offset", JSONValue.integer(commit.offset)),
                        ("metadata", .string(commit.metadata.wireText)),
                    ]
                )
            }
            return .v2(.object(["offsets": .array(offsets)]))
        case .commit: return try await commit()
        case .subscribe: try await subscribe()
        case .unsubscribe: try await instance.read(.nothing, for: call)
        case .assign:
            let assigned = Set(try await partitions(in: "partitions").map(\.partition))
            try await instance.read(assigned.isEmpty ? .nothing : .partitions(assigned), for: call)
        case .seek: try await seek()
        case .seekToBeginning, .seekToEnd:
            let asked = try await partitions(in: "partitions").map(\.partition)
            let position: OffsetLookup.Position =
                call.path.route == .seekToEnd ? .latest : .earliest
            let offsets = try await call.offsets(
                position,
                of: asked.isEmpty ? instance.partitions.sorted() : asked
            )
            instance.seek(to: offsets, in: call.node.cluster.image)
        default:
            try await instance.read(.nothing, for: call)
            instance.end.cancel()
        }
        return .noContent
    }

    private func poll() async throws -> AdminResponse {
        let format = instance.settings.format
        guard RecordFormat(mediaTypes: call.request.accept) ?? format == format else {
            throw ProxyError(
                .otherFormat,
                "the consumer was created for another format; accept \(format.mediaType)"
            )
        }
        // Confluent's proxy takes -1 for its defaults.
        let wait =
            try call.integer("timeout", from: -1).flatMap { $0 < 0 ? nil : Milliseconds($0) }
            ?? instance.settings.waitMilliseconds
        let maxBytes = try call.integer("max_bytes", from: -1).flatMap { $0 <= 0 ? nil : $0 }
        let records = try await instance.poll(
            within: ProxyCall.wait(wait),
            maxBytes: maxBytes,
            for: call
        )
        return AdminResponse(status: 200, contentType: format.mediaType, body: "[\(records)]")
    }

    private func subscribe() async throws {
        let (names, pattern) = try await call.body { body -> ([String]?, Pattern?) in
            try body.allow(["topics", "topic_pattern"])
            let names = try body["topics"]?.list(atMost: Self.maxTopics, of: "a topic").map {
                try $0.text().asWireString
            }
            guard let text = body["topic_pattern"] else {
                return (
                    try names ?? { throw body.invalid("an object with topics or topic_pattern") }(),
                    nil
                )
            }
            guard names == nil else {
                throw ProxyError(
                    .illegalState,
                    "a subscription has topics or a topic_pattern; remove one"
                )
            }
            let expression = try text.text()
            do { return (nil, try Pattern(expression)) } catch {
                throw text.invalid("a regular expression: \(error)")
            }
        }
        for name in names ?? [] {
            guard (1...249).contains(name.utf8.count) else {
                throw ProxyError(.badBody, "a topic's name has 1 to 249 characters")
            }
            try call.require(.read, on: .topic(name), for: .consumerGroupHeartbeat)
        }
        let topics = Set(names ?? []).sorted()
        try await instance.read(
            pattern.map { .pattern($0) } ?? (topics.isEmpty ? .nothing : .topics(topics)),
            for: call
        )
    }

    /// A given offset is the last one that was processed, so the group's offset is one more.
    private func commit() async throws -> AdminResponse {
        guard
            try await call.body({
                try $0.allow(["offsets"]); return $0["offsets"] != nil
            })
        else {
            try await instance.commitPositions(for: call)
            return .v2(.array([]))
        }
        var offsets: [TopicPartition: (offset: Int64, metadata: String)] = [:]
        for (partition, json) in try await partitions(in: "offsets") {
            offsets[partition] = (
                try json.required("offset").integer(in: -1...Int64.max - 2) + 1,
                try json["metadata"]?.text().asWireString ?? ""
            )
        }
        try await instance.commit(offsets, for: call)
        return .v2(.array([]))
    }

    private func seek() async throws {
        var offsets: [TopicPartition: Int64] = [:]
        for (partition, json) in try await partitions(in: "offsets", isOptional: true) {
            offsets[partition] = try json.required("offset").integer()
        }
        var byTime: [Int64: [TopicPartition]] = [:]
        for (partition, json) in try await partitions(in: "timestamps", isOptional: true) {
            byTime[try json.required("timestamp").time(), default: []].append(partition)
        }
        guard byTime.count <= Self.maxTimes else {
            throw ProxyError(
                .tooLarge,
                "a request may name \(Self.maxTimes) different times; send several"
            )
        }
        // The ends are read first, so that they include no record that arrives after the search.
        offsets.merge(try await call.offsets(.latest, of: byTime.values.joined().sorted())) { $1 }
        for (time, partitions) in byTime.sorted(by: { $0.key < $1.key }) {
            offsets.merge(
                try await call.offsets(.time(time), of: partitions).filter { $0.value >= 0 }
            ) { $1 }
        }
        guard !offsets.isEmpty else {
            throw ProxyError(.badBody, "the body must be an object with offsets or timestamps")
        }
        instance.seek(to: offsets, in: call.node.cluster.image)
    }

    /// The entries of a list in the body, each of an existing partition that the caller may read.
    private func partitions(
        in list: StaticString,
        isOptional: Bool = false
    ) async throws -> [(partition: TopicPartition, json: RequestJSON)] {
        let entries = try await call.body { body in
            try (isOptional ? body[list] : body.required(list))?.list(
                atMost: Self.maxPartitions,
                of: "a partition"
            ).map {
                Entry(
                    topic: try $0.required("topic").text().asWireString,
                    partition: try $0.required("partition").integer(),
                    json: $0
                )
            } ?? []
        }
        var found: [(partition: TopicPartition, json: RequestJSON)] = []
        for entries in entries.grouped(by: \.topic) {
            if [.seek, .seekToBeginning, .seekToEnd].contains(call.path.route) {
                for entry in entries {
                    try instance.requireHeld(
                        TopicPartition(
                            topic: entry.topic,
                            partition: Int32(clamping: entry.partition)
                        )
                    )
                }
            }
            let topic = try await call.topic(entries[0].topic, for: .read)
            found += try entries.map { (try topic.partition($0.partition), $0.json) }
        }
        return found
    }

    private static func json(
        _ partition: TopicPartition,
        _ more: [(name: String, value: JSONValue)] = []
    ) -> JSONValue {
        .object(
            [("topic", .string(partition.topic)), ("partition", .integer(partition.partition))]
                + more
        )
    }
}
