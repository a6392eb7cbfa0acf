import Bytes
import COpenSSL

/// A certificate and the names of hosts in it.
final class Certificate {
    let x509: OpaquePointer

    init(owning x509: OpaquePointer) { self.x509 = x509 }

    /// The first certificate of a PEM text; `nil` if there is none in it.
    convenience init?(pem: ByteSlice) {
        guard let x509 = PEMSource(pem).read(chronik_tls_read_certificate) else {
            ERR_clear_error()
            return nil
        }
        self.init(owning: x509)
    }

    deinit { X509_free(x509) }

    /// The end of its validity, in seconds since 1970.
    var validUntil: Int64 { chronik_tls_seconds(X509_get0_notAfter(x509)) }
    var validFrom: Int64 { chronik_tls_seconds(X509_get0_notBefore(x509)) }

    /// In the form of RFC 2253; `nil` if it is malformed.
    var subject: String? { DistinguishedName.text(of: X509_get_subject_name(x509)) }

    /// Whether its key usage, if it states one, permits an `X509_PURPOSE_*`.
    func permits(_ purpose: Int32) -> Bool { X509_check_purpose(x509, purpose, 0) == 1 }

    /// Returns whether `issuer` matches by names and key identifiers; the signature is not checked.
    func isIssued(by issuer: Certificate) -> Bool {
        X509_check_issued(issuer.x509, x509) == X509_V_OK
    }

    /// Unlike ``isIssued(by:)``, it distinguishes two authorities with the same name.
    func isSigned(by issuer: Certificate) -> Bool {
        isIssued(by: issuer) && X509_verify(x509, X509_get0_pubkey(issuer.x509)) == 1
    }

    static func isAddress(_ host: String) -> Bool {
        guard let address = a2i_IPADDRESS(host) else {
            ERR_clear_error()
            return false
        }
        ASN1_OCTET_STRING_free(address)
        return true
    }

    /// Returns whether a subject alternative name matches `host`, as an IP address or a DNS name.
    ///
    /// A wildcard matches one label. The subject's common name is ignored.
    func isOf(_ host: String) -> Bool {
        if Self.isAddress(host) { return X509_check_ip_asc(x509, host, 0) == 1 }
        let flags = UInt32(X509_CHECK_FLAG_NEVER_CHECK_SUBJECT)
        return X509_check_host(x509, host, host.utf8.count, flags, nil) == 1
    }

    /// The hosts it names, for messages.
    var hosts: [String] {
        guard let found = X509_get_ext_d2i(x509, NID_subject_alt_name, nil, nil) else { return [] }
        let names = OpaquePointer(found)
        defer { GENERAL_NAMES_free(names) }
        return (0..<chronik_tls_name_count(names)).compactMap { index in
            guard let name = chronik_tls_name(names, index) else { return nil }
            var count: Int32 = 0
            if let text = chronik_tls_dns_name(name, &count) {
                let bytes = UnsafeBufferPointer(start: text, count: Int(count))
                return Self.printable(bytes)
            }
            if let address = chronik_tls_address(name, &count) {
                return Self.address(UnsafeBufferPointer(start: address, count: Int(count)))
            }
            return nil
        }
    }

    /// Returns at most 255 characters of a name, with unprintable bytes replaced for log lines.
    private static func printable(_ bytes: UnsafeBufferPointer<UInt8>) -> String {
        String(
            decoding: bytes.prefix(255).map { (0x21...0x7e).contains($0) ? $0 : 0x3f },
            as: UTF8.self
        )
    }

    private static func address(_ bytes: UnsafeBufferPointer<UInt8>) -> String {
        if bytes.count == 4 { return bytes.map { "\($0)" }.joined(separator: ".") }
        let groups = stride(from: 0, to: bytes.count - 1, by: 2).map { (index: Int) in
            let (high, low) = (UInt16(bytes[index]), UInt16(bytes[index + 1]))
            return String(high << 8 | low, radix: 16)
        }
        return groups.joined(separator: ":")
    }
}
