import Admin
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import Security

/// A share group's dead letters, newest first.
struct DeadLettersPage {
    private static let maxTextLength = 500

    let client: ConsoleContext

    /// The group's dead-letter topic; the caller must be allowed to read it, and the configuration
    /// that names it.
    func topic(of group: String) throws(ConsoleError) -> String? {
        try client.requireDataAccess()
        try client.require(.describeConfigs, on: .group(group), for: .describeConfigs)
        let configuration = GroupConfigurationResolver(client.image).shareGroupConfiguration(
            group,
            staticBroker: client.sources.staticConfigs
        )
        guard let name = configuration.deadLetterTopic else { return nil }
        try client.require(.read, on: .topic(name), named: name, for: .fetch)
        return name
    }

    func list(_ parameters: ConsoleParameters) async throws(ConsoleError) -> JSONValue {
        let group = try parameters.text("id").asWireString
        guard let name = try topic(of: group) else {
            return .object([
                "topic": .null, "letters": .array([]), "older": .null,
                ReleasedKey.errors: .array([]),
                "may_requeue": .bool(false),
            ])
        }
        var page = try RecordsPage(parameters, topic: name, client: client)
        let progress = await progress(of: group, in: page.topic)
        page.emptyScan.annotate = { partition, letter in
            letter.belongs(to: group) ? Self.members(letter, progress[partition]) : nil
        }
        let found = try await page.read()
        let mayRequeue = client.may(.read, on: .group(Requeue.progressGroup(of: group)))
        return .object([
            "topic": .string(name),
            "letters": .array((found["records"]?.arrayValue ?? []).reversed()),
            "older": found["older"] ?? .null,
            ReleasedKey.errors: found[ReleasedKey.errors] ?? .array([]),
            "may_requeue": .bool(mayRequeue),
        ])
    }

    /// The requeue progress per partition; empty if it is unknown.
    private func progress(
        of group: String,
        in topic: MetadataImage.Topic
    ) async -> [Int32: RequeueProgress] {
        let holder = Requeue.progressGroup(of: group)
        guard client.access(.offsetFetch).allows(.describe, on: .group(holder)) else { return [:] }
        let requests = RequeueRequests(client, topic: topic)
        let all = try? await Requeue(group, skipsMissing: false, over: requests)
            .progress(in: requests.partitions)
        return (all ?? []).reduce(into: [:]) { $0[$1.partition.partition] = $1 }
    }

    private static func members(
        _ letter: DeadLetter,
        _ progress: RequeueProgress?
    ) -> RecordScan.Annotation {
        // Any client that may write to the topic controls these texts, so their length is limited.
        func text(_ text: String?) -> JSONValue {
            .optional(text.map { String($0.wireText.unicodeScalars.prefix(maxTextLength)) })
        }
        let source = letter.origin.map {
            JSONValue.object([
                "topic": text($0.topic), "partition": .integer($0.partition),
                "offset": .offset(letter.originOffset.flatMap { $0 < 0 ? nil : Offset($0) }),
            ])
        }
        let failure: String? = if case .unusable(let why) = letter.content { why } else { nil }
        return [
            ("source", source ?? .null), ("reason", text(letter.reason)),
            ("deliveries", .optional(letter.deliveries)), (ReleasedKey.error, text(failure)),
            ("requeued", progress.map { .bool($0.isDone(letter.offset)) } ?? .null),
        ]
    }
}
