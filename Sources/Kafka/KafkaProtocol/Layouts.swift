import Bytes

extension ErrorCode: BinaryCodable {}

extension Offset: BinaryCodable {
    package static let layout = Int64.layout.map(Offset.init(_:), encoding: { $0.rawValue })
}

extension LeaderEpoch: BinaryCodable {
    package static let layout = Int32.layout.map(LeaderEpoch.init(_:), encoding: { $0.rawValue })
}

extension ProducerIdentity: BinaryCodable {
    package static let layout = Layout(Self.init(id:epoch:), \.id, \.epoch)
}
