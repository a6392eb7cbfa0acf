import KafkaProtocol

/// Why a metadata request changes nothing.
package struct MetadataError: Error, Equatable {
    package let code: ErrorCode
    package let message: String

    package init(_ code: ErrorCode, _ message: String) {
        self.code = code
        self.message = message
    }
}
