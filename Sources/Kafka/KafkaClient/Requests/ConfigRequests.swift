import KafkaMessages
import KafkaProtocol

/// A configuration key's new value; `nil` removes the key, so that it is inherited again.
package typealias ConfigChange = (key: String, value: String?)

extension DescribeConfigsRequest {
    /// Asks for `keys` of each resource, or for all keys if that is `nil`.
    package init(_ type: ConfigResourceType, _ names: [String], keys: [String]? = nil) {
        self.init()
        resources = names.map { name in
            var resource = DescribeConfigsResource()
            (resource.resourceType, resource.resourceName) = (type.rawValue, name)
            resource.configurationKeys = keys
            return resource
        }
    }
}

extension IncrementalAlterConfigsRequest {
    package init(_ type: ConfigResourceType, _ name: String, _ changes: [ConfigChange]) {
        self.init()
        var resource = AlterConfigsResource()
        (resource.resourceType, resource.resourceName) = (type.rawValue, name)
        resource.configs = changes.map { key, value in
            var entry = AlterableConfig()
            // Kafka's operations: 0 sets, and 1 deletes.
            (entry.name, entry.value, entry.configOperation) = (key, value, value == nil ? 1 : 0)
            return entry
        }
        resources = [resource]
    }
}
