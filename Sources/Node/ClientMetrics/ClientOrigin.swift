import KafkaWire
import Security

/// The sender of a telemetry request; every text is printable and short.
package struct ClientOrigin: Equatable, Sendable {
    package static let maxTextBytes = 255

    package let clientID: String
    package let softwareName: String
    package let softwareVersion: String
    package let principal: String
    package let host: String
    package let port: UInt16

    /// Takes strings as they are on the wire.
    package init(
        clientID: String,
        softwareName: String,
        softwareVersion: String,
        principal: String,
        host: String,
        port: UInt16
    ) {
        func short(_ text: String) -> String {
            String(printable: text.wireBytes.prefix(Self.maxTextBytes))
        }
        (self.clientID, self.principal) = (short(clientID), short(principal))
        (self.softwareName, self.softwareVersion) = (short(softwareName), short(softwareVersion))
        (self.host, self.port) = (short(host), port)
    }

    package var isAnonymous: Bool { principal == Principal.anonymous.description }

    var texts: [String] { [clientID, softwareName, softwareVersion, principal, host] }
}
