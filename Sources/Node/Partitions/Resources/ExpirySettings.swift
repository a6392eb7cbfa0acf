import NodeCore
import Platform
import ServerDefaults

/// When a node looks for expired records and producers.
package struct ExpirySettings: Sendable {
    /// The interval between retention checks.
    package let retentionNanoseconds: Nanoseconds
    /// How long an idle idempotent producer is remembered.
    let producerMilliseconds: Milliseconds
}

extension ExpirySettings {
    package init(_ settings: BrokerSettings) {
        let options = settings.options
        let interval = min(
            options.retentionCheckMilliseconds,
            options.producerCheckMilliseconds ?? .max
        )
        retentionNanoseconds = max(100, interval).inNanoseconds
        producerMilliseconds = options.producerExpirationMilliseconds
    }
}
