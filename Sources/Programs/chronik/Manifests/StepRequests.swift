import Authentication
import ClusterMetadata
import Cryptography
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security

/// Sends the steps of one phase to the cluster in few requests, and reports those that fail.
struct StepRequests {
    enum Mode {
        /// Changes nothing; the cluster cannot try deletions, ACLs and passwords.
        case validate
        case perform(passwords: [String: [UInt8]])
    }

    private static let timeout = BatchClient.changeTimeoutMilliseconds

    let mode: Mode
    let comparison: Comparison
    let client: BatchClient

    private var isTrial: Bool { if case .validate = mode { true } else { false } }

    func send(_ phase: Step.Phase) async throws {
        let steps = comparison.steps.filter { $0.phase == phase }
        guard !steps.isEmpty else { return }
        switch (phase, mode) {
        case (.createTopics, _): try await createTopics(steps)
        case (.configureQueues, _): try await configure(steps, .group)
        case (.configureTopics, _): try await configure(steps, .topic)
        case (.addPartitions, _): try await addPartitions(steps)
        case (.setQuotas, _): try await setQuotas(steps)
        case (_, .validate): return
        case (.deleteTopics, _): try await deleteTopics(steps)
        case (.addDenials, _), (.addAllows, _):
            _ = try await AclGrant.create(steps.compactMap(\.acl), with: client)
        case (.removeAllows, _), (.removeDenials, _):
            _ = try await AclRevoke.delete(steps.compactMap(\.acl), with: client)
        case (.setPasswords, .perform(let passwords)): try await set(passwords, steps)
        }
    }

    private func createTopics(_ steps: [Step]) async throws {
        var empty = CreateTopicsRequest()
        (empty.validateOnly, empty.timeoutMs) = (isTrial, Self.timeout)
        try await ask(steps, empty, done: .topicAlreadyExists) { request, name, change in
            guard case .createTopic(let new) = change else { return }
            let one = CreateTopicsRequest(
                [name],
                partitions: new.partitions ?? -1,
                replicas: new.replicas ?? -1,
                configs: new.config.map { ($0, $1) },
                timeoutMs: 0
            )
            request.topics += one.topics
        } results: {
            $0.topics.map { ($0.name, $0) }
        }
    }

    private func configure(_ steps: [Step], _ type: ConfigResourceType) async throws {
        try await ask(steps, IncrementalAlterConfigsRequest()) { request, name, change in
            guard case .configure(let changes) = change else { return }
            request.resources += IncrementalAlterConfigsRequest(type, name, changes).resources
            request.validateOnly = isTrial
        } results: {
            $0.responses.map { ($0.resourceName, $0) }
        }
    }

    private func addPartitions(_ steps: [Step]) async throws {
        var empty = CreatePartitionsRequest()
        (empty.validateOnly, empty.timeoutMs) = (isTrial, Self.timeout)
        try await ask(steps, empty, done: isTrial ? nil : .invalidPartitions) {
            guard case .addPartitions(let total) = $2 else { return }
            $0.topics += CreatePartitionsRequest(topic: $1, total: total, timeoutMs: 0).topics
        } results: {
            $0.results.map { ($0.name, $0) }
        }
    }

    private func deleteTopics(_ steps: [Step]) async throws {
        let ids = comparison.cluster.topics.mapValues(\.topicId)
        let names = Dictionary(ids.map { ($1, $0) }) { $1 }
        let empty = DeleteTopicsRequest(ids: [], timeoutMs: Self.timeout)
        try await ask(steps, empty, versions: 6...6, done: .unknownTopicId) { request, name, _ in
            guard let id = ids[name] else { return }
            request.topics += DeleteTopicsRequest(ids: [id], timeoutMs: 0).topics
        } results: {
            $0.responses.map { (names[$0.topicId] ?? "", $0) }
        }
    }

    private func setQuotas(_ steps: [Step]) async throws {
        try await ask(steps, AlterClientQuotasRequest()) { request, name, change in
            guard case .setQuotas(let changes) = change else { return }
            let values = changes.map { (key: $0.rawValue, value: $1) }
            request.entries += AlterClientQuotasRequest(entity: [("user", name)], values).entries
            request.validateOnly = isTrial
        } results: {
            $0.entries.map { ($0.entity.first?.entityName ?? "", $0) }
        }
    }

    private func set(_ passwords: [String: [UInt8]], _ steps: [Step]) async throws {
        typealias Request = AlterUserScramCredentialsRequest
        let random = SecureRandom(client.context.platform)
        try await ask(steps, Request()) { request, name, _ in
            guard let password = passwords[name] else { return }
            let salt = random.bytes(Scram.saltBytes)
            request.upsertions +=
                Request(user: name, .sha512, password: password, salt: salt).upsertions
        } results: {
            $0.results.map { ($0.user, $0) }
        }
    }

    /// `done` is the error for a step that has been made since the plan, as by the last request
    /// of a run that was killed.
    private func ask<Request: KafkaRequest>(
        _ steps: [Step],
        _ empty: Request,
        versions: ClosedRange<Int16> = Request.validVersions,
        done: ErrorCode? = nil,
        add: (inout Request, _ name: String, Step.Change) -> Void,
        results: (Request.Response) -> [(name: String, result: any ItemResult)]
    ) async throws {
        let changes = Dictionary(steps.map { ($0.resource.name, $0.change) }) { $1 }
        let outcomes = try await client.ask(
            about: steps.map(\.resource.name),
            .to(.controller),
            versions: versions,
            limit: TopicBatch.topics,
            inFlight: TopicBatch.inFlight
        ) { names in
            changes.only(names).reduce(into: empty) { add(&$0, $1.key, $1.value) }
        } entries: { response, _ in
            results(response).map { .init($0, (), $1, "\(steps[0].resource.kind) \($0)") }
        }
        for step in steps {
            guard let error = outcomes[step.resource.name]?.error else { continue }
            guard let code = error.code else { throw error }
            guard code != done else { continue }
            let place = comparison.files.all[step.resource].map { $0.document.place + ": " }
            // The remedies of other commands name their options.
            let isOfFile = place != nil && !code.isDenial && !code.isTransient
            let remedy = isOfFile ? "change the document to what this cluster accepts" : code.remedy
            let (message, exitCode) = ((place ?? "") + "\(error)", error.commandError.exitCode)
            client.failures.add(CommandError(message, remedy: remedy, exitCode: exitCode))
        }
    }
}
