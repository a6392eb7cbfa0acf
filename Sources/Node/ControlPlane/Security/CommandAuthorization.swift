import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Security

/// The permissions that the metadata leader requires of the client behind a forwarded command.
///
/// The client's node has checked the request already, but its ACLs may be outdated.
extension MetadataCommand {
    /// `nil` if all of the command is allowed.
    func refusal(by permissions: Permissions, in image: MetadataImage) -> MetadataError? {
        func allows(_ operation: AclOperation, _ resource: AclResource) -> Bool {
            permissions.operations(on: resource.type, resource.name).contains(operation)
        }
        func refusal(_ operation: AclOperation, _ resources: [AclResource]) -> MetadataError? {
            guard let refused = resources.first(where: { !allows(operation, $0) }) else {
                return nil
            }
            let denial = Denial(operation: operation, type: refused.type)
            // An earlier attempt may have taken effect, and with it the client's own permission.
            return .init(isRetry ? .requestTimedOut : denial.error, denial.message)
        }
        if case .delegationToken(.create) = request, let refusal = permissions.refusalOfDelegation {
            return isRetry ? .init(.requestTimedOut, refusal.message) : refusal
        }
        if let refusal = refusal(.read, exportedTopics) { return refusal }
        let (operation, resources) = needs(in: image)
        if operation == .create || operation == .delete, allows(operation, .cluster) { return nil }
        return refusal(operation, resources) ?? refusal(.write, deadLetterTargets)
    }

    /// The topics that get an `iceberg.mode`.
    private var exportedTopics: [AclResource] {
        switch request {
        case .createTopics(let topics, _):
            topics.filter {
                $0.configs.contains { TableSettings.exports(key: $0.key, value: $0.value) }
            }
            .map { .topic($0.name) }
        case .alterTopicConfigs(let topic, let alterations, _):
            alterations.compactMap { alteration in
                guard case .set(let value) = alteration.change else { return nil }
                return TableSettings.exports(key: alteration.key, value: value)
                    ? .topic(topic) : nil
            }
        default: []
        }
    }

    private var deadLetterTargets: [AclResource] {
        guard case .alterEntityConfigs(.group, let alterations, _) = request else { return [] }
        return alterations.compactMap { alteration in
            guard case .set(let value) = alteration.change else { return nil }
            return GroupConfigurationKey.deadLetterTarget(key: alteration.key, value: value)
                .map(AclResource.topic)
        }
    }

    private func needs(in image: MetadataImage) -> (AclOperation, [AclResource]) {
        switch request {
        case .createTopics(let topics, _): (.create, topics.map { .topic($0.name) })
        case .deleteTopics(let ids):
            (.delete, ids.compactMap { image.topics.names[$0] }.map(AclResource.topic))
        case .undo(.deleteRecords(let id, _, _)):
            (.delete, [image.topics.names[id]].compactMap { $0.map(AclResource.topic) })
        case .table(.delete(let folder)):
            (
                .alterConfigs,
                [image.tables[folder].flatMap { image.topics.names[$0.topicID] }].compactMap {
                    $0.map(AclResource.topic)
                }
            )
        case .createPartitions(let growths, _): (.alter, growths.map { .topic($0.topic) })
        case .alterTopicConfigs(let topic, _, _): (.alterConfigs, [.topic(topic)])
        case .alterEntityConfigs(.group(let id), _, _): (.alterConfigs, [.group(id)])
        case .alterBrokerConfigs, .alterEntityConfigs: (.alterConfigs, [.cluster])
        case .security(.alter(let changes, _)): Self.needs(of: Array(changes.joined()))
        case .delegationToken(.create(let token, _)) where token.owner != token.requester:
            (.createTokens, [.tokens(of: token.owner)])
        // No ACL decides who may change a token.
        case .delegationToken: (.createTokens, [])
        default: (.alter, [.cluster])
        }
    }

    private static func needs(of records: [SecurityRecord]) -> (AclOperation, [AclResource]) {
        let areQuotas = records.allSatisfy { if case .quota = $0 { true } else { false } }
        return (areQuotas ? .alterConfigs : .alter, records.isEmpty ? [] : [.cluster])
    }
}
