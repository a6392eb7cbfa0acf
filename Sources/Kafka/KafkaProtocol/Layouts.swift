import Bytes

extension ErrorCode: BinaryCodable {}

extension ProducerIdentity: BinaryCodable {
    package static let layout = Layout(Self.init(id:epoch:), \.id, \.epoch)
}
