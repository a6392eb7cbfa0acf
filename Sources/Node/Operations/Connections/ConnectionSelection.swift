import Bytes
import KafkaProtocol
import KafkaServer

/// One node's response to a ``ConnectionQuery``.
struct ConnectionSelection: Sendable, BinaryCodable {
    let open: Int
    /// The number of open connections whose principal and address the caller may not see.
    let hidden: Int
    let matching: Int
    /// The total rates of all matching connections, including those beyond the limit.
    let rates: ConnectionTraffic.Rates
    private(set) var rows: [ConnectionRow] = []

    static let layout = Layout(
        Self.init,
        fields: Field(\.open, as: .uint32),
        Field(\.hidden, as: .uint32),
        Field(\.matching, as: .uint32),
        Field(\.rates),
        Field(\.rows, as: .repeated(ConnectionRow.layout))
    ).version(1)
}

extension ConnectionSelection {
    init(_ reports: [ConnectionReport], of node: NodeID, for query: ConnectionQuery) {
        let all = reports.map { ConnectionRow($0, node: node, showsLogins: query.showsLogins) }
        let found = query.matching(all)
        (open, hidden, matching) = (all.count, all.count(where: \.isHidden), found.count)
        rates = found.reduce(into: ConnectionTraffic.Rates()) { $0.add($1.rates) }
        rows = query.first(of: found)
    }
}
