import KafkaWire

extension String {
    /// The string in the form in which Kafka's messages and the ACLs hold a name.
    package var asWireString: String { String(wireBytes: utf8) }
}
