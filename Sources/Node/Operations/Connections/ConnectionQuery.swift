import Admin
import Bytes
import KafkaServer
import KafkaWire
import NodeCore
import Platform
import RecordText
import Security

/// Which connections a caller asks for, and in what order.
///
/// An empty text or port 0 matches all connections.
struct ConnectionQuery: Sendable, BinaryCodable {
    enum Sort: String, CaseIterable, BinaryCodable {
        case throughput, `in`, out, requests, bytes, idle, age
    }

    private enum Order: String, CaseIterable, BinaryCodable { case asc, desc }

    /// This many rows of the maximum length fit into one call between nodes.
    static let maxRows = 1_000

    let showsLogins: Bool
    private let limit: Int
    private let sort: Sort
    private let order: Order
    private let user: String
    private let clientID: String
    private let host: String
    private let search: String
    private let port: UInt16

    static let layout = Layout(
        Self.init,
        fields: Field(\.showsLogins, as: .nonZero),
        Field(\.limit, as: Layout<Int>.uint16.map({ min($0, maxRows) }, encoding: { $0 })),
        Field(\.sort),
        Field(\.order),
        Field(\.user, as: .shortText),
        Field(\.clientID, as: .shortText),
        Field(\.host, as: .shortText),
        Field(\.search, as: .shortText),
        Field(\.port)
    ).version(1).ignoringTrailingBytes
}

extension ConnectionQuery {
    /// Parses a query; the token's holder and anonymous callers must not learn who has logged in,
    /// or from where.
    init(_ parameters: ConsoleParameters, for caller: ConsoleCaller.Kind) throws(ConsoleError) {
        func text(_ name: String) throws(ConsoleError) -> String {
            let text = try parameters.text(name, default: "", maxBytes: 1 << 10)
            guard !text.isEmpty || !parameters.has(name) else {
                throw ConsoleError(400, "\(name) is empty; leave it out to match all connections")
            }
            return text
        }
        func shown(_ text: String) -> String {
            ConnectionRow.shortened(String(wireBytes: text.utf8))
        }
        showsLogins = caller == .user
        limit = try parameters.integer("limit", in: 1...Self.maxRows, default: 100)
        sort = try parameters.choice("sort", default: .throughput)
        order = try parameters.choice("order", default: .desc)
        let name = try text("user")
        user = shown(name.isEmpty || name.hasPrefix("User:") ? name : "User:" + name)
        guard showsLogins || user.isEmpty || user == Principal.anonymous.description else {
            throw ConsoleError(403, "only a user may look for a user's connections; log in as one")
        }
        clientID = shown(try text("client_id"))
        (host, port) = try Self.peer(text("address"))
        search = try parameters.text("search", default: "", maxBytes: 256)
    }

    private static func peer(_ text: String) throws(ConsoleError) -> (String, UInt16) {
        if text.isEmpty { return ("", 0) }
        if let host = ClientIdentity.host(ofAddress: text) { return (host, 0) }
        guard let address = SocketAddress(text), address.port != 0,
            let host = ClientIdentity.host(ofAddress: address.host)
        else {
            throw ConsoleError(
                400,
                "address is not valid; expected an IP address, with or without a port"
            )
        }
        return (host, address.port)
    }

    func matching(_ rows: [ConnectionRow]) -> [ConnectionRow] {
        let text = TextFilter(search)
        return rows.filter { row in
            guard user.isEmpty || row.principal == user,
                clientID.isEmpty || row.clientID == clientID,
                host.isEmpty || row.host == host, port == 0 || row.port == port
            else { return false }
            return text.isEmpty || text.occurs(in: row.clientID) || text.occurs(in: row.principal)
                || text.occurs(in: row.address) || text.occurs(in: row.softwareName)
        }
    }

    /// The first rows up to the limit, sorted; every node breaks ties in the same way.
    func first(of rows: [ConnectionRow]) -> [ConnectionRow] {
        let keys = rows.map { (order == .asc ? key($0) : -key($0), $0.node, $0.id) }
        return rows.indices.sorted { keys[$0] < keys[$1] }.prefix(limit).map { rows[$0] }
    }

    private func key(_ row: ConnectionRow) -> Double {
        switch sort {
        case .throughput: row.rates.bytesIn + row.rates.bytesOut
        case .in: row.rates.bytesIn
        case .out: row.rates.bytesOut
        case .requests: row.rates.requests
        case .bytes: Double(row.total.bytesIn) + Double(row.total.bytesOut)
        case .idle: Double(row.idleMilliseconds.rawValue)
        case .age: Double(row.ageMilliseconds.rawValue)
        }
    }
}
