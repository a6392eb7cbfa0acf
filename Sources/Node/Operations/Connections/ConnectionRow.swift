import Bytes
import KafkaProtocol
import KafkaServer
import KafkaWire
import NodeCore
import Platform
import Security

/// A connection as the list shows it.
///
/// An empty text means that the value is unknown or hidden.
struct ConnectionRow: Sendable, BinaryCodable {
    enum Login: UInt8, BinaryCodable {
        /// The listener admits the client without a login.
        case anonymous
        case pending
        case done
    }

    static let maxTextBytes = 255

    let node: NodeID
    let id: Int64
    let login: Login
    let listener: String
    let securityProtocol: String
    let principal: String
    let host: String
    let mechanism: String
    let clientID: String
    let softwareName: String
    let softwareVersion: String
    let lastAPI: String
    let port: UInt16
    let openedMilliseconds: WallTime
    let ageMilliseconds: Milliseconds
    let idleMilliseconds: Milliseconds
    let requestsInProgress: Int32
    private(set) var total = ConnectionTraffic.Counts()
    let rates: ConnectionTraffic.Rates

    static let layout = Layout(
        Self.init,
        fields: Field(\.node),
        Field(\.id),
        Field(\.login),
        Field(\.listener, as: .shortText),
        Field(\.securityProtocol, as: .shortText),
        Field(\.principal, as: .shortText),
        Field(\.host, as: .shortText),
        Field(\.mechanism, as: .shortText),
        Field(\.clientID, as: .shortText),
        Field(\.softwareName, as: .shortText),
        Field(\.softwareVersion, as: .shortText),
        Field(\.lastAPI, as: .shortText),
        Field(\.port),
        Field(\.openedMilliseconds),
        Field(\.ageMilliseconds),
        Field(\.idleMilliseconds),
        Field(\.requestsInProgress),
        Field(\.total, as: counts),
        Field(\.rates)
    )

    private static let counts = Layout.constant(ConnectionTraffic.Counts())
        .then(\.requests)
        .then(\.bytesIn)
        .then(\.bytesOut)
}

extension ConnectionRow {
    /// Whether the caller may not see the connection's principal and address.
    var isHidden: Bool { host.isEmpty }
    var address: String { isHidden ? "" : "\(SocketAddress(host: host, port: port))" }

    /// Without `showsLogins`, only an anonymous client's row has a principal and an address.
    ///
    /// Those of other clients never enter the row, so no filter can probe for them.
    init(_ report: ConnectionReport, node: NodeID, showsLogins: Bool) {
        let settings = report.client.listener
        (self.node, id) = (node, Int64(report.number))
        login =
            report.mechanism != nil
            ? .done : settings.admitsAnonymousClients ? .anonymous : .pending
        let isShown = showsLogins || login == .anonymous
        (listener, securityProtocol) = (
            Self.shortened(settings.name), settings.securityProtocol.rawValue
        )
        principal =
            isShown && login != .pending
            ? Self.shortened(report.identity.principal.description) : ""
        host = isShown ? report.identity.host : ""
        port = isShown ? SocketAddress(report.client.peer)?.port ?? 0 : 0
        mechanism = report.mechanism ?? ""
        clientID = Self.shortened(report.lastRequest?.clientID ?? "")
        (softwareName, softwareVersion) =
            report.client.state(ClientSoftware.self).current ?? ("", "")
        lastAPI = report.lastRequest?.apiName ?? ""
        openedMilliseconds = report.openedMilliseconds
        ageMilliseconds = report.ageMilliseconds
        idleMilliseconds = report.idleMilliseconds
        requestsInProgress = Int32(clamping: report.requestsInProgress)
        (total, rates) = (report.total, report.rates)
    }

    /// A protocol string as text, ending in an ellipsis if it was cut.
    static func shortened(_ text: String) -> String {
        guard text.utf8.count > maxTextBytes else { return text.wireText }
        // A scalar stands for at least one byte.
        let bytes = String(text.unicodeScalars.prefix(maxTextBytes + 1)).wireBytes
        return String(decoding: bytes.prefix(maxTextBytes), as: UTF8.self)
            + (bytes.count > maxTextBytes ? "…" : "")
    }

    var json: JSONValue {
        func text(_ text: String) -> JSONValue { text.isEmpty ? .null : .string(text) }
        return .object([
            "node": .node(node), "id": .integer(id), "listener": .string(listener),
            "security_protocol": .string(securityProtocol),
            "tls": .bool(SecurityProtocol(rawValue: securityProtocol)?.usesTLS ?? false),
            "login": .string("\(login)"), "mechanism": text(mechanism),
            "principal": text(principal), "address": text(address), "client_id": text(clientID),
            "software_name": text(softwareName), "software_version": text(softwareVersion),
            "opened_ms": .integer(openedMilliseconds.rawValue),
            "age_ms": .integer(ageMilliseconds.rawValue),
            "idle_ms": .integer(idleMilliseconds.rawValue),
            "last_api": text(lastAPI), "requests_in_progress": .integer(requestsInProgress),
            "requests": .integer(total.requests), "bytes_in": .integer(total.bytesIn),
            "bytes_out": .integer(total.bytesOut), "rates": rates.json,
        ])
    }
}

extension ConnectionTraffic.Rates: BinaryCodable {
    package static let layout = Layout.constant(Self())
        .then(\.requests)
        .then(\.bytesIn)
        .then(\.bytesOut)

    /// The rates, rounded up so that only an idle connection has a rate of 0.
    var json: JSONValue {
        func whole(_ rate: Double) -> JSONValue { .optional(Int64(exactly: rate.rounded(.up))) }
        return .object([
            "requests_per_minute": whole(requests * 60), "bytes_in_per_second": whole(bytesIn),
            "bytes_out_per_second": whole(bytesOut),
        ])
    }

    mutating func add(_ other: Self) {
        requests += other.requests
        bytesIn += other.bytesIn
        bytesOut += other.bytesOut
    }
}
