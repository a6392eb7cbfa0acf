import Admin
import Bytes

/// What a node has found in the files of its next start.
package struct StartReport: Sendable {
    /// Those of TLS between nodes, as PEM.
    package struct Certificates: Sendable, BinaryCodable {
        let chain: ByteSlice
        let authorities: ByteSlice

        package init(chain: ByteSlice, authorities: ByteSlice) {
            (self.chain, self.authorities) = (chain, authorities)
        }

        package static let layout = Layout(Self.init, \.chain, \.authorities)
    }

    let check: StartCheck
    /// Why no restarted node could connect to this one.
    package var obstacleForPeers: String?
    package var running: Certificates?
    package var next: Certificates?

    private static let result = Layout<StartCheck>(cases: [
        Case(1, .passed),
        Case(2, StartCheck.failed) { if case .failed(let reason) = $0 { reason } else { nil } },
        Case(3, StartCheck.unknown) { if case .unknown(let reason) = $0 { reason } else { nil } },
    ])
    static let layout = Layout(
        Self.init(check:obstacleForPeers:running:next:),
        fields: Field(\.check, as: result),
        Field(\.obstacleForPeers),
        Field(\.running),
        Field(\.next)
    )
}

extension StartReport {
    package init(_ check: StartCheck) { self.init(check: check) }
}
