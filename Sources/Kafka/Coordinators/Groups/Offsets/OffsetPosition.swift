import Bytes
import KafkaProtocol

/// The header by which a rewritten offset keeps its original log position: 8 bytes.
///
/// A snapshot writes an offset again, after the records of transactions that are still open. At its
/// new position it would override their later commits.
extension CoordinatorRecord {
    private static let positionHeader = "log.position"

    var originalPosition: Offset? {
        guard let value = headers.first(where: { $0.key == Self.positionHeader })?.value else {
            return nil
        }
        var reader = ByteReader(value)
        return try? Offset(from: &reader)
    }

    func keeping(position: Offset) -> CoordinatorRecord {
        var writer = ByteWriter(capacity: 8)
        position.write(to: &writer)
        let header = Record.Header(key: Self.positionHeader, value: writer.finishContiguous())
        return CoordinatorRecord(key: key, value: value, headers: headers + [header])
    }
}
