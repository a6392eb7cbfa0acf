import ClusterMetadata
import KafkaProtocol

/// Carries out the changes of an AlterConfigs or IncrementalAlterConfigs request.
struct ConfigChanges {
    enum Operation: Int8 { case set, delete, append, subtract }

    struct Key {
        let name: String
        /// An ``Operation``, unless the client sent something else.
        let operation: Int8
        let value: String?
    }

    enum OtherKeys { case kept, deleted }

    struct Change {
        let resource: ConfigResource.Name
        let keys: [Key]
        let otherKeys: OtherKeys
    }

    let broker: BrokerServices
    let validateOnly: Bool

    /// One outcome per change; each resource changes whole or not at all.
    func apply(_ changes: [Change]) async -> [MetadataAnswer.Outcome] {
        if let excess = MetadataChanges.excess(changes.count, of: "resources") {
            return MetadataChanges.refusal(excess, count: changes.count)
        }
        let repeated = changes.map(\.resource).repeated
        var outcomes: [MetadataAnswer.Outcome] = []
        for change in changes {
            do throws(MetadataProblem) {
                guard !repeated.contains(change.resource) else {
                    throw .init(.invalidRequest, "the resource is named twice")
                }
                try await apply(change)
                outcomes.append(.done)
            } catch {
                outcomes.append(error.outcome)
            }
        }
        return outcomes
    }

    private func apply(_ change: Change) async throws(MetadataProblem) {
        if let key = change.keys.map(\.name).repeated.min() {
            throw .init(.invalidRequest, "\(key.quotedInput) is named twice")
        }
        var alterations = try change.keys.map(Self.alteration)
        let image = broker.image
        let resource = try ConfigResource(change.resource, in: image)
        if change.otherKeys == .deleted {
            alterations += Self.deletions(of: resource, except: Set(change.keys.map(\.name)))
        }
        let request: MetadataCommand.Request
        switch resource {
        case .topic(let name):
            request = .alterTopicConfigs(topic: name, alterations, validateOnly: validateOnly)
        case .broker where image.brokers.count > 1:
            return try Self.checkChangesNothing(alterations)
        case .broker, .allBrokers:
            // All brokers share one configuration, which is a broker's own where it is the only one.
            request = .alterBrokerConfigs(alterations, validateOnly: validateOnly)
        }
        try await broker.metadata.write(MetadataCommand(request)).requireDone()
    }

    private static func alteration(
        _ key: Key
    ) throws(MetadataProblem) -> MetadataCommand.ConfigAlteration {
        switch (Operation(rawValue: key.operation), key.value) {
        case (nil, _): throw .init(.invalidRequest, "unknown operation \(key.operation)")
        case (.delete?, _): return .init(key.name, .delete)
        case (_, nil): throw .init(.invalidRequest, "\(key.name.quotedInput) has no value")
        case (.set?, let value?): return .init(key.name, .set(value))
        case (.append?, let value?): return .init(key.name, .append(value))
        case (.subtract?, let value?): return .init(key.name, .subtract(value))
        }
    }

    /// Takes away every other key, whatever is set by the time this is decided.
    private static func deletions(
        of resource: ConfigResource,
        except given: Set<String>
    ) -> [MetadataCommand.ConfigAlteration] {
        let names: [String] =
            switch resource {
            case .topic: TopicConfigurationKey.all.map(\.name)
            case .broker, .allBrokers: TopicConfigurationKey.all.compactMap(\.brokerKey)
            }
        return names.filter { !given.contains($0) }.map { .init($0, .delete) }
    }

    /// One broker of several can be given no value, so it has none to delete either; that is asked for
    /// all the same, by kafka-reassign-partitions after each reassignment.
    private static func checkChangesNothing(
        _ changes: [MetadataCommand.ConfigAlteration]
    ) throws(MetadataProblem) {
        guard changes.contains(where: { $0.change != .delete }) else { return }
        throw .init(
            .invalidRequest,
            "a single broker has no configuration of its own; set it for all of them, with"
                + " kafka-configs --entity-type brokers --entity-default"
        )
    }
}
