import ServerDefaults

/// The limits on one connection.
package struct ConnectionLimits: Sendable {
    package var options = ConnectionOptions()
    package var maxInFlightBytes = 64 << 20
    /// Responses waiting for a slow reader, in bytes.
    package var maxOutputBytes = 64 << 20
    /// The limit on unsent bytes in the kernel's socket buffer, which would otherwise take megabytes.
    package static let socketQueueBytes = 128 << 10

    package init() {}
}

/// How many connections one IP address may have, over all listeners.
package struct AddressLimits: Sendable {
    /// Kafka's default.
    package static let unlimited = Int(Int32.max)

    package var connections = unlimited
    /// The limits per address, as `ClientIdentity.host` spells it.
    package var overrides: [String: Int] = [:]

    package init() {}
}
