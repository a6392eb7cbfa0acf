import COpenSSL
import Glibc
import Platform

/// What a node verifies of its own certificate before it presents it.
package enum NodeCertificateCheck: Sendable {
    /// Nothing, so that tests can present what a peer must refuse.
    case none
    /// Validity and usage, as warnings: the node has no peer that could refuse it.
    case withoutPeers
    /// Validity, usage and chain; `peers` are the hosts of the other nodes.
    case chainAndUnknownHost(peers: [String])
    /// Validity, usage and chain, and that the certificate names this node's host.
    case chainAndHost(String, peers: [String])
    /// Like `chainAndHost`, if only the host that the node listens on is known.
    case chainAndBoundHost(String, peers: [String])
}

/// Checks a node's own certificate, to explain failures that a peer would report only as an alert.
///
/// A certificate that no peer would accept is refused. Each peer verifies with its own authorities
/// and list of hosts, which this node cannot see, so a chain or host that fails here is only a
/// warning.
struct CertificateCheck {
    /// Lets a node start with a certificate that was just issued by a machine whose clock is ahead.
    private static let startSkewSeconds: Int64 = 3_600

    private let credentials: Credentials
    private let role: TLSRole
    private let now: Int64

    init(_ credentials: Credentials, _ role: TLSRole, _ clock: any Clock) {
        self.credentials = credentials
        self.role = role
        now = clock.wallMilliseconds / 1_000
    }

    private var own: Certificate { credentials.chain[0] }

    /// Throws if the certificate is unusable, and returns the reasons why peers may refuse it.
    ///
    /// A replacement must be valid already, since the old certificate can be used until then.
    func run(isReplacement: Bool) throws(TLSError) -> [String] {
        defer { ErrorQueue.clear() }
        let check: NodeCertificateCheck
        switch role {
        case .node(_, let given): check = given
        case .client: return []
        case .listener:
            try refuse(for: validityError(own, "it") ?? serverUsageError ?? issuerError)
            return []
        }
        let validity = validityError(own, "it")
        let unfitness = serverUsageError ?? clientUsageError ?? missingNamesError
        let doubts: [String?]
        switch check {
        case .none: return []
        case .withoutPeers: return [validity, unfitness].compactMap(\.self)
        case .chainAndUnknownHost(let peers): doubts = [chainError(peers: peers)]
        case .chainAndHost(let host, let peers):
            doubts = [chainError(peers: peers), hostError(host)]
        case .chainAndBoundHost(let host, let peers):
            doubts = [chainError(peers: peers), boundHostError(host, peers: peers)]
        }
        let isValidSoon = own.validUntil > now && own.validFrom <= now + Self.startSkewSeconds
        try refuse(for: isValidSoon && !isReplacement ? unfitness : validity ?? unfitness)
        return ([validity] + doubts).compactMap(\.self)
    }

    private func refuse(for reason: String?) throws(TLSError) {
        if let reason { throw .unusable(file: role.certificateFile, reason: reason) }
    }

    private func validityError(_ certificate: Certificate, _ name: String) -> String? {
        if certificate.validUntil <= now {
            return "\(name) has expired, at \(Self.text(certificate.validUntil)); renew it"
        }
        guard certificate.validFrom > now else { return nil }
        return "\(name) is not valid before \(Self.text(certificate.validFrom)); check the clock"
    }

    private var serverUsageError: String? {
        guard !own.permits(X509_PURPOSE_SSL_SERVER) else { return nil }
        return "its key usage does not permit a TLS server; issue one with the extended key usage "
            + "serverAuth and the key usage digitalSignature"
    }

    private var clientUsageError: String? {
        guard !own.permits(X509_PURPOSE_SSL_CLIENT) else { return nil }
        return "its key usage does not permit a TLS client, and nodes connect to each other; issue "
            + "one with the extended key usage serverAuth,clientAuth"
    }

    /// A listener does not know which authorities its clients trust, so it checks only the first link.
    private var issuerError: String? {
        guard credentials.chain.count > 1, !own.isIssued(by: own) else { return nil }
        let issuers = credentials.chain.dropFirst().filter { own.isIssued(by: $0) }
        guard let issuer = issuers.max(by: { $0.validUntil < $1.validUntil }) else {
            return "none of the certificates after the first has issued it; put the intermediate "
                + "authority's there"
        }
        return validityError(issuer, "the certificate of its issuer")
    }

    private func chainError(peers: [String]) -> String? {
        // Nodes may pin each other's certificates, in which case a node need not trust its own.
        let arePinned = peers.allSatisfy { peer in
            credentials.authorities.contains { $0.isOf(peer) }
        }
        guard peers.isEmpty || !arePinned else { return nil }
        for purpose in [X509_PURPOSE_SSL_SERVER, X509_PURPOSE_SSL_CLIENT] {
            // A certificate that is not valid yet has a warning of its own.
            let time = max(now, own.validFrom)
            let result = chronik_tls_verify_own_chain(credentials.context, purpose, time)
            guard result != X509_V_OK else { continue }
            if result == X509_V_ERR_CA_MD_TOO_WEAK {
                return "its chain is signed with SHA-1, which nodes do not accept from each other; "
                    + "issue it again, signed with SHA-256"
            }
            return "it fails verification against \(role.authorityFile ?? "the authorities") "
                + "(\(String(cString: X509_verify_cert_error_string(Int(result))))); put its "
                + "authority's certificate into that file, and those of intermediate authorities "
                + "after its own"
        }
        return nil
    }

    private var missingNamesError: String? {
        guard own.hosts.isEmpty else { return nil }
        return "it has no subject alternative name; issue one that names this node's host"
    }

    private func hostError(_ host: String) -> String? {
        guard !own.isOf(host) else { return nil }
        return "it is for \(own.hosts.joined(separator: ", ")), but this node is known as "
            + "\(host); issue one with that subject alternative name, or set advertised.raft.addr"
    }

    /// Checks the bound host only if it has the peers' form, since nodes that bind addresses often
    /// use names.
    private func boundHostError(_ host: String, peers: [String]) -> String? {
        let isAddress = Certificate.isAddress(host)
        return peers.allSatisfy { Certificate.isAddress($0) == isAddress } ? hostError(host) : nil
    }

    static func text(_ seconds: Int64) -> String {
        var (time, parts) = (time_t(seconds), tm())
        var text = [CChar](repeating: 0, count: 40)
        guard gmtime_r(&time, &parts) != nil else { return "\(seconds)" }
        let count = strftime(&text, text.count, "%Y-%m-%dT%H:%M:%SZ", &parts)
        return String(decoding: text[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
