import Platform

/// Traffic of all connections.
package struct TrafficMetrics: Sendable {
    package let received: Counter
    package let sent: Counter
    package let errors: RequestErrors

    init(in registry: MetricsRegistry) {
        errors = RequestErrors(in: registry)
        received = registry.counter(
            "chronik_network_received_bytes_total",
            "Bytes of requests received from Kafka clients."
        )
        sent = registry.counter(
            "chronik_network_sent_bytes_total",
            "Bytes of responses sent to Kafka clients."
        )
    }
}
