import Bytes
import Platform

/// The services that other nodes reach through ``LongCalls``; the numbers are on the wire.
package enum LongService: UInt8, Sendable {
    case kafkaRequest = 1
    case httpRequest = 2
    case tableRead = 3
}

/// One call between nodes, of the several that make up a long call.
struct LongCallPart: Sendable, Equatable, BinaryCodable {
    enum Kind: Sendable, Equatable {
        case request(service: UInt8, timeout: Nanoseconds)
        case response
        /// From the caller, who no longer waits.
        case cancellation
    }

    /// Chosen by the caller.
    let id: UInt64
    let kind: Kind
    /// The number of bytes in earlier parts; without it, a lost beginning would go unnoticed.
    let offset: UInt32
    let isLast: Bool
    let bytes: ByteSlice

    static let layout = Layout(
        Self.init,
        fields: Field(\Self.id),
        Field(\Self.kind, as: kind),
        Field(\Self.offset),
        Field(\Self.isLast),
        Field(\Self.bytes, as: .rest)
    )

    private static let kind = Layout<Kind>(cases: [
        Case(1, Kind.request) {
            if case .request(let service, let timeout) = $0 { (service, timeout) } else { nil }
        },
        Case(2, .response),
        Case(3, .cancellation),
    ])
}
