/// Who sent a request, and from where: what it is authorized, throttled and audited by.
package struct ClientIdentity: Equatable, Sendable {
    package var principal: Principal
    /// The peer's IP address, without port or brackets.
    package var host: String
    /// The name of the listener that the client connected to.
    package var listener: String

    package init(principal: Principal, host: String, listener: String) {
        self.principal = principal
        self.host = host
        self.listener = listener
    }
}
