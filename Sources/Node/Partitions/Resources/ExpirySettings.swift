import NodeCore
import Platform
import ServerDefaults

/// When a node looks for expired records and producers.
package struct ExpirySettings: Sendable {
    /// The interval between retention checks.
    package let retentionNanoseconds: Int64
    /// How long an idle idempotent producer is remembered.
    let producerMilliseconds: Int64
}

extension ExpirySettings {
    package init(_ settings: BrokerSettings) {
        let options = settings.options
        let interval = min(
            options.retentionCheckMilliseconds,
            options.producerCheckMilliseconds ?? .max
        )
        retentionNanoseconds = .milliseconds(max(100, interval))
        producerMilliseconds = options.producerExpirationMilliseconds
    }
}
