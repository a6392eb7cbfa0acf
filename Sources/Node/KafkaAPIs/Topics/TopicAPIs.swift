import ClientWorkarounds
import NodeCore
import RecordAPIs
import ServerDefaults

extension SupportedAPIs {
    static let topicAPIs: [API] = [
        API {
            CreatePartitionsHandler(
                cache: $0.cache,
                metadata: $0.metadata,
                maxPartitions: $0.settings.maxPartitions,
                quotas: $0.quotas
            )
        },
        API {
            CreateTopicsHandler(
                cache: $0.cache,
                creator: $0.creator,
                settings: $0.settings,
                quotas: $0.quotas
            )
        },
        API {
            DeleteTopicsHandler(
                cache: $0.cache,
                metadata: $0.metadata,
                protection: $0.settings.protection,
                quotas: $0.quotas
            )
        },
        API { DescribeTopicPartitionsHandler(cache: $0.cache, firstElections: $0.firstElections) },
        API {
            MetadataHandler(
                cache: $0.cache,
                metadata: $0.metadata,
                creator: $0.creator,
                quotas: $0.quotas,
                isolation: $0.isolation,
                listing: $0.workarounds.listing,
                firstElections: $0.firstElections,
                autoCreatesTopics: $0.settings.options.autoCreateTopics
            )
        },
    ]
}
