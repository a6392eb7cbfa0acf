import KafkaMessages
import NodeCore
import RecordAPIs

extension SupportedAPIs {
    static let configAPIs: [API] = [
        API {
            ConfigChangeHandler<IncrementalAlterConfigsRequest>(
                cache: $0.cache,
                metadata: $0.metadata,
                stores: $0.settings.stores,
                queues: $0.queues
            )
        },
        API {
            ConfigChangeHandler<AlterConfigsRequest>(
                cache: $0.cache,
                metadata: $0.metadata,
                stores: $0.settings.stores,
                queues: $0.queues
            )
        },
        API {
            DescribeConfigsHandler(
                cache: $0.cache,
                settings: $0.settings,
                listeners: $0.listeners,
                queues: $0.queues
            )
        },
        API { ListConfigResourcesHandler(cache: $0.cache, isolation: $0.isolation) },
    ]
}
