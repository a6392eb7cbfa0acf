import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import RecordAPIs
import Security

extension ConfigResource.Name {
    /// Everything but topics and groups belongs to the cluster.
    fileprivate var aclResource: AclResource {
        switch ConfigResourceType(rawValue: type) {
        case .topic?: .topic(name)
        case .group?: .group(name)
        case .broker?, .brokerLogger?, .clientMetrics?, nil: .cluster
        }
    }
}

extension ConfigChanges.Change {
    /// AlterConfigs on the resource, Read on a topic that becomes a table, and Write on a group's
    /// dead-letter topic.
    fileprivate func denial(_ access: Access) -> Denial? {
        if let denial = access.denial(of: .alterConfigs, on: resource.aclResource) { return denial }
        let set = keys.filter { $0.operation == ConfigChanges.Operation.set.rawValue }
        if resource.type == ConfigResourceType.topic.rawValue,
            set.contains(where: { TableSettings.exports(key: $0.name, value: $0.value) })
        {
            return access.denial(of: .read, on: resource.aclResource)
        }
        guard resource.type == ConfigResourceType.group.rawValue else { return nil }
        for key in set {
            let target = GroupConfigurationKey.deadLetterTarget(key: key.name, value: key.value)
            if let target, let denial = access.denial(of: .write, on: .topic(target)) {
                return denial
            }
        }
        return nil
    }

    /// One audit entry per key, so that no key is cut off a long line; deleting an unknown key does nothing.
    ///
    /// Values are audited only once they were accepted, and secrets never.
    func audited(code: Int16) -> [AdministrativeChange] {
        guard let kind = ConfigResourceType(rawValue: resource.type) else { return [] }
        let known = Set(kind.keyNames)
        var details = keys.compactMap { key -> String? in
            let ofStore = ListenerStoreKey(key.name)?.key
            guard let verb = ConfigChanges.Operation(rawValue: key.operation),
                verb != .delete || known.contains(key.name) || ofStore != nil
            else { return nil }
            let isShown = code == 0 && verb != .delete && ofStore?.isHidden != true
            let value = isShown ? "=" + (key.value ?? "") : ""
            return "\(verb) \(key.name)\(value)"
        }
        if otherKeys == .deleted {
            details =
                details.isEmpty
                ? ["delete all keys"] : ["delete all keys; " + details[0]] + details[1...]
        }
        return details.map { .init("\(kind):\(resource.name)", $0, code: code) }
    }
}

/// DescribeConfigs on each topic or group, and on the cluster for brokers and loggers.
extension DescribeConfigsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.resources, DescribeConfigsResponse(), results: \.results) { asked in
            let name = ConfigResource.Name(type: asked.resourceType, name: asked.resourceName)
            return access.denial(of: .describeConfigs, on: name.aclResource).map {
                .init(name, code: $0.code, message: $0.message)
            }
        }
    }
}

/// AlterConfigs on each topic or group, and on the cluster for brokers and loggers.
extension ConfigChangeRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        restrict(\.resources, Response(), results: \.responses) { asked in
            let change = Self.change(asked)
            return change.denial(access).map {
                .init(change.resource, code: $0.code, message: $0.message)
            }
        }
    }

    package func changes(_ response: Response) -> [AdministrativeChange] {
        guard !validateOnly else { return [] }
        return zip(resources.map(Self.change), response.responses).flatMap { change, result in
            // ``ConfigChanges`` has audited the incremental changes of log levels.
            let isLogger = change.resource.type == ConfigResourceType.brokerLogger.rawValue
            return isLogger && change.otherKeys == .kept
                ? [] : change.audited(code: result.errorCode)
        }
    }
}

/// DescribeConfigs on the cluster.
extension ListConfigResourcesRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> {
        require(access.denial(of: .describeConfigs, on: .cluster), ListConfigResourcesResponse()) {
            $0.errorCode = $1.code
        }
    }
}
