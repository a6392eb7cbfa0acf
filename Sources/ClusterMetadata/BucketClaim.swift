import Bytes
package import KafkaMessages

/// A cluster's claim to its prefix in the object store, replicated before it is written there.
package struct BucketClaim: Sendable, Equatable {
    /// 1 for the first cluster under the prefix; a restored cluster takes the next number.
    package let incarnation: UInt32
    /// Tells this cluster from another that claims the same incarnation.
    package let token: KafkaUUID

    package init(incarnation: UInt32, token: KafkaUUID) {
        self.incarnation = incarnation
        self.token = token
    }

    /// Layout: incarnation u32 | token, 16 bytes.
    func write(to writer: inout ByteWriter) {
        writer.write(incarnation)
        writer.write(token)
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        incarnation = try reader.read()
        token = try reader.readUUID()
    }
}
