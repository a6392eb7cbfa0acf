import Bytes
import Platform
import Raft
import RaftGRPC
import TLS

/// What a caller of the gRPC service must present, and what this node presents in its own calls.
///
/// | the call has | it is served |
/// |---|---|
/// | a token, and this node has a secret | if the token is right |
/// | no token, and the secret is required | never |
/// | else, with node TLS and authentication of clients | if its certificate is a node's |
/// | else | always |
///
/// The service knows no ACLs, and the nodes' authority may also sign for Kafka clients: hence the
/// third row.
struct CallSecurity: CallAuthenticator {
    /// Mutual TLS between the nodes.
    struct Certificates {
        let tls: NodeTLS
        /// Whether a certificate of the authority is not enough by itself.
        let isForNodesOnly: Bool
    }

    private enum Refusal: String, Error, CustomStringConvertible {
        case noToken = "the call needs the metadata chronik-token-bin, made from raft.secret.file"
        case wrongToken = "the call's token is not made from a secret in raft.secret.file"
        case notANode =
            "clients authenticate, so a call needs a node's certificate, or the metadata chronik-token-bin made from raft.secret.file"

        var description: String { rawValue }
    }

    private static let log = Logger("raft-calls")

    static var memberTokenMessage: ByteSlice { ByteSlice("grpc-members") }

    let secret: SharedSecret?
    private let certificates: Certificates?
    /// The message that a token proves; no message of the framed handshake begins like it.
    private let tokenMessage: ByteSlice
    private let limiter: LogLimiter

    init(cluster: String, secret: SharedSecret?, certificates: Certificates?, clock: any Clock) {
        self.secret = secret
        self.certificates = certificates
        tokenMessage = ByteSlice("grpc:" + cluster)
        limiter = LogLimiter(every: .seconds(10), clock: clock)
    }

    var files: CredentialFiles? { certificates?.tls.pemFiles }

    var token: ByteSlice? { secret?.proof(of: tokenMessage) }

    var vouch: RaftService.Vouch? {
        guard let tls = certificates?.tls else { return nil }
        return { try tls.check(certificate: $0, isOf: $1) }
    }

    func check(token: ByteSlice?, certificate: ByteSlice?) throws {
        guard let refusal = refusal(token, certificate) else { return }
        limiter.limited { suppressed in
            Self.log.warning(
                "a gRPC call is refused",
                ["reason": "\(refusal)", "suppressed": "\(suppressed)"]
            )
        }
        throw refusal
    }

    /// Checks only the token; the member list decides by itself which certificates it accepts.
    func checkMemberCall(token: ByteSlice?) throws {
        guard let secret else { return }
        if let token {
            guard secret.accepts(token, of: Self.memberTokenMessage) else {
                throw Refusal.wrongToken
            }
        } else if secret.isRequired {
            throw Refusal.noToken
        }
    }

    func isOf(certificate: ByteSlice?, host: String) -> Bool {
        certificates == nil || NodeTLS.isOf(certificate: certificate, host: host)
    }

    private func refusal(_ token: ByteSlice?, _ certificate: ByteSlice?) -> Refusal? {
        if let secret {
            if let token { return secret.accepts(token, of: tokenMessage) ? nil : .wrongToken }
            if secret.isRequired { return .noToken }
        }
        guard let certificates, certificates.isForNodesOnly else { return nil }
        return certificates.tls.isOfNode(certificate: certificate) ? nil : .notANode
    }
}
