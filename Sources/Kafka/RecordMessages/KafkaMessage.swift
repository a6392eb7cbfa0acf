import Bytes
@_exported import KafkaWire

/// A message of Kafka's protocol, or a record of one of its internal topics.
package protocol KafkaMessage: Sendable {
    static var name: String { get }
    /// The versions the schema has.
    static var validVersions: ClosedRange<Int16> { get }
    /// Whether the version has compact lengths and tagged fields (KIP-482).
    static func isFlexible(version: Int16) -> Bool
    init(from reader: inout ByteReader, version: Int16) throws(MalformedBytes)
    func encode(into writer: inout ByteWriter, version: Int16) throws(EncodingError)
}

package protocol KafkaRequest: KafkaMessage {
    associatedtype Response: KafkaMessage
    static var apiKey: APIKey { get }
}

extension APIKey {
    package func requestHeaderVersion(for version: Int16) -> Int16 {
        isFlexible(version: version) ? 2 : 1
    }

    /// ApiVersions always responds with header version 0, since the client does not know the
    /// broker's versions yet.
    package func responseHeaderVersion(for version: Int16) -> Int16 {
        self != .apiVersions && isFlexible(version: version) ? 1 : 0
    }
}
