/// The end of one certificate on which connections depend; times are in seconds since 1970.
package struct CertificateExpiry: Sendable, Equatable {
    private static let warningSeconds: Int64 = 14 * 86_400

    package let subject: String
    /// A path, or the key of an inline store.
    package let file: String
    let validFrom: Int64
    package let validUntil: Int64
    /// False above a listener's direct issuer: clients may have another chain, as to a root that is
    /// also cross-signed.
    package let isRequired: Bool

    /// Whether it should have been renewed by now.
    ///
    /// Short-lived certificates are usually renewed after two thirds of their validity, so only their
    /// last quarter counts.
    package func isDue(at now: Int64) -> Bool {
        validUntil - now <= min(Self.warningSeconds, max(0, validUntil - validFrom) / 4)
    }

    package func description(at now: Int64) -> String {
        "the certificate '\(subject)' in \(file) \(validUntil <= now ? "expired" : "expires") at "
            + CertificateCheck.text(validUntil)
    }
}

/// The state of the certificates of one use of TLS.
package struct CertificateStatus: Sendable {
    /// The earliest comes first.
    package let expiries: [CertificateExpiry]
    /// Why the files, as they are now, cannot be used.
    package let refusal: String?
}

/// Finds the certificates whose expiry would make handshakes fail.
///
/// These are the chain of our own certificate, and the last of the trusted authorities, after which
/// no peer is accepted. Where a certificate has several issuers, as after a renewal or a
/// cross-signing, the chain that lasts longest counts.
struct ExpirySearch {
    /// Bounds the search in files whose certificates all sign each other.
    private var signaturesLeft = 256
    private let chain: [Certificate]
    private let authorities: [Certificate]
    private let role: TLSRole

    /// The earliest comes first.
    static func expiries(
        of chain: [Certificate],
        trusting authorities: [Certificate],
        _ role: TLSRole
    ) -> [CertificateExpiry] {
        defer { ErrorQueue.clear() }
        var search = Self(chain, authorities, role)
        var needed = chain.first.map { search.longestLasting(from: $0, below: []) } ?? []
        if let last = authorities.max(by: { $0.validUntil < $1.validUntil }) { needed.append(last) }
        return needed.enumerated().map { search.expiry(of: $1, at: $0) }.sorted {
            $0.validUntil < $1.validUntil
        }
    }

    private init(_ chain: [Certificate], _ authorities: [Certificate], _ role: TLSRole) {
        (self.chain, self.authorities, self.role) = (chain, authorities, role)
    }

    private mutating func longestLasting(
        from certificate: Certificate,
        below: [Certificate]
    ) -> [Certificate] {
        guard !certificate.isSigned(by: certificate) else { return [certificate] }
        let visited = below + [certificate]
        // As in OpenSSL, a trusted issuer takes precedence over one that is sent along.
        var found = issuers(of: certificate, among: authorities, except: visited)
        if found.isEmpty { found = issuers(of: certificate, among: chain, except: visited) }
        let paths = found.map { longestLasting(from: $0, below: visited) }
        return [certificate] + (paths.max { Self.end(of: $0) < Self.end(of: $1) } ?? [])
    }

    private mutating func issuers(
        of certificate: Certificate,
        among candidates: [Certificate],
        except visited: [Certificate]
    ) -> [Certificate] {
        candidates.filter { candidate in
            guard signaturesLeft > 0, certificate.isIssued(by: candidate),
                !visited.contains(where: { $0 === candidate })
            else { return false }
            signaturesLeft -= 1
            return certificate.isSigned(by: candidate)
        }
    }

    private static func end(of path: [Certificate]) -> Int64 {
        path.reduce(.max) { min($0, $1.validUntil) }
    }

    private func expiry(of certificate: Certificate, at depth: Int) -> CertificateExpiry {
        let isOwn = chain.contains { $0 === certificate }
        let isListener = if case .listener = role { true } else { false }
        return CertificateExpiry(
            subject: String((certificate.subject ?? "").prefix(255)),
            file: isOwn ? role.certificateFile : role.authorityFile ?? "",
            validFrom: certificate.validFrom,
            validUntil: certificate.validUntil,
            isRequired: !isListener || !isOwn || depth < 2
        )
    }
}
