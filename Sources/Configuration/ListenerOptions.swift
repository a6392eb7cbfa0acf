import Platform
package import Security

extension ServerConfiguration {
    /// The listeners for clients.
    package var listeners: [ListenerSettings] {
        [
            ListenerSettings(
                address: listenAddress,
                advertised: advertisedAddress(boundTo: listenAddress)
            )
        ]
    }
}
