import Admin
import Bytes
import FuzzDriver

@testable import HTTPProxy
@testable import NodeClient

/// The payloads of long calls between nodes: what is accepted survives a round trip.
enum CallChecks {
    static func check(_ payload: ByteSlice) {
        // Text that is not UTF-8 grows when it is repaired, and may then be cut.
        guard payload.count < 20_000 else { return }
        roundTrip(LongCallPart.self, payload)
        roundTrip(RemoteRequest.self, payload)
        roundTrip(SessionOutcome.self, payload)
        roundTrip(NodeCaller.self, payload)
        if let bytes = try? ForwardedHTTP(decoding: payload).encoded() {
            require((try? ForwardedHTTP(decoding: bytes).encoded()) == bytes, "a forwarded request")
        }
        if let response = try? ForwardedHTTP.response.decode(payload) {
            let again = try? ForwardedHTTP.response.decode(ForwardedHTTP.response.encode(response))
            require(again == response && (200...599).contains(response.status), "\(response)")
        }
    }

    private static func roundTrip<Value: BinaryCodable & Equatable>(
        _: Value.Type,
        _ bytes: ByteSlice
    ) {
        guard let value = try? Value(decoding: bytes) else { return }
        require((try? Value(decoding: value.encoded())) == value, "\(value)")
    }
}
