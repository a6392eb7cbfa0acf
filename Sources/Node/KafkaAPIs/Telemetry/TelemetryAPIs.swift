import KafkaMessages
import NodeCore
import RecordAPIs

extension SupportedAPIs {
    static let telemetryAPIs: [API] = [
        API {
            GetTelemetrySubscriptionsHandler(receiver: $0.clientMetrics, worker: $0.telemetryWorker)
        },
        API { PushTelemetryHandler(receiver: $0.clientMetrics, worker: $0.telemetryWorker) },
    ]
}

/// No ACL, as in Kafka: a client learns only what it is to push.
extension GetTelemetrySubscriptionsRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> { .allowed }
}

/// No ACL, as in Kafka: the subscriptions say whose metrics are kept.
extension NullablePushRequest: AuthorizedRequest {
    package func authorize(_ access: Access, version: Int16) -> Authorization<Self> { .allowed }
}
