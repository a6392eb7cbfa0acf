/// The types of resources that have a configuration, with their codes in Kafka's requests.
package enum ConfigResourceType: Int8, CaseIterable, Sendable {
    case topic = 2
    case broker = 4
    case brokerLogger = 8
    case clientMetrics = 16
    case group = 32
}
