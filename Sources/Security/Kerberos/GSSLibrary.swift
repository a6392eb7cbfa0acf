import CKerberos
import Glibc
import Security

/// MIT's GSSAPI library, which the first use loads.
///
/// Its calls read files and may wait for a KDC, so they run on a worker.
final class GSSLibrary: @unchecked Sendable {
    // Unchecked: the functions and identifiers are constant, and the library is thread-safe.
    private static let loaded = Result { () throws(KerberosError) in try GSSLibrary() }
    /// The status of a call that needs another token from the peer.
    static let continueNeeded: OM_uint32 = 1

    /// Major statuses (RFC 2744, section 3.9.1), whose macros Swift cannot import.
    static let badMechanism: OM_uint32 = 1 << 16
    static let noCredential: OM_uint32 = 7 << 16
    static let defectiveToken: OM_uint32 = 9 << 16
    static let failure: OM_uint32 = 13 << 16

    private static let localErrors = [
        ENOSPC, EDQUOT, EROFS, EIO, EMFILE, ENFILE, EACCES, ENOENT, EISDIR, ENOMEM,
    ]
    /// As in Kafka: a replay may be a false alarm, and a ticket may be a moment early.
    private static let passingErrors = [
        KRB5KRB_AP_ERR_REPEAT, KRB5KRB_AP_ERR_TKT_NYV, KRB5KDC_ERR_CLIENT_NOTYET,
    ]
    /// The library renumbers a mechanism's minor status 0 into this range, with the text "Success".
    private static let renumberedStatuses: Range<OM_uint32> = 100_000..<200_000

    let calls: ckerberos_library

    static func load() throws(KerberosError) -> GSSLibrary { try loaded.get() }

    private init() throws(KerberosError) {
        var calls = ckerberos_library()
        if let reason = ckerberos_load(&calls) {
            throw KerberosError(
                "the Kerberos library cannot be loaded: \(String(cString: reason)); install"
                    + " libgssapi-krb5-2"
            )
        }
        self.calls = calls
    }

    /// Runs a call, which gets the minor status to fill in and returns the major one.
    ///
    /// The library keeps the details of an error per thread, so they are read at once. `meanings`
    /// explains major statuses that come without details.
    func check(
        allowing other: OM_uint32 = 0,
        meanings: [OM_uint32: String] = [:],
        _ call: (inout OM_uint32) -> OM_uint32
    ) throws(KerberosError) {
        var minor: OM_uint32 = 0
        let major = call(&minor)
        if major == 0 || major == other { return }
        guard minor != 0, !Self.renumberedStatuses.contains(minor) else {
            throw KerberosError(meanings[major] ?? text(of: major, GSS_C_GSS_CODE))
        }
        let (cause, code) = (text(of: minor, GSS_C_MECH_CODE), Int32(bitPattern: minor))
        throw KerberosError(
            Self.remedy(for: Int(code)).map { "\(cause); \($0)" } ?? cause,
            kind: Self.kind(of: code)
        )
    }

    /// Copies a buffer that the library has allocated, and frees it.
    func take(_ buffer: inout gss_buffer_desc) -> [UInt8] {
        var minor: OM_uint32 = 0
        defer { _ = calls.gss_release_buffer(&minor, &buffer) }
        return Array(UnsafeRawBufferPointer(start: buffer.value, count: buffer.length))
    }

    /// `default_realm` of krb5.conf.
    func defaultRealm() -> String? {
        withContext { context in
            var realm: UnsafeMutablePointer<CChar>?
            guard calls.krb5_get_default_realm(context, &realm) == 0, let realm else { return nil }
            defer { calls.krb5_free_default_realm(context, realm) }
            return String(cString: realm)
        }
    }

    /// Empties a ticket cache, and frees its memory.
    func destroyCache(named name: String) {
        _ = withContext { context -> krb5_error_code? in
            var cache: krb5_ccache?
            guard calls.krb5_cc_resolve(context, name, &cache) == 0 else { return nil }
            return calls.krb5_cc_destroy(context, cache)
        }
    }

    private func withContext<Value>(_ body: (krb5_context?) -> Value?) -> Value? {
        var context: krb5_context?
        guard calls.krb5_init_context(&context) == 0 else { return nil }
        defer { calls.krb5_free_context(context) }
        return body(context)
    }

    private func text(of status: OM_uint32, _ type: Int32) -> String {
        var (minor, more, buffer) = (OM_uint32(0), OM_uint32(0), gss_buffer_desc())
        _ = calls.gss_display_status(&minor, status, type, nil, &more, &buffer)
        let text = String(decoding: take(&buffer), as: UTF8.self)
        return text.isEmpty ? "GSSAPI status \(status)" : text
    }

    private static func kind(of code: Int32) -> KerberosError.Kind {
        if localErrors.contains(code) { return .local }
        return passingErrors.contains(Int(code)) ? .passing : .lasting
    }

    private static func remedy(for code: Int) -> String? {
        switch code {
        case KRB5KRB_AP_ERR_SKEW, KRB5KRB_AP_ERR_TKT_NYV:
            "synchronize the clocks of the client, the node and the KDC"
        case KRB5KRB_AP_ERR_TKT_EXPIRED: "the client needs a new ticket, or a clock is wrong"
        case KRB5KRB_AP_ERR_BADKEYVER:
            "the ticket and the keytab have different key versions; compare `kvno` and `klist -k`"
        case KRB5KRB_AP_ERR_NOT_US, KRB5KRB_AP_WRONG_PRINC:
            "check the client's sasl.kerberos.service.name, and the host name that it connects to"
        case KRB5KDC_ERR_S_PRINCIPAL_UNKNOWN:
            "check the service's name; if DNS has changed the host's, set rdns = false in krb5.conf"
        default: nil
        }
    }
}

extension [UInt8] {
    /// The library only reads the buffer.
    func withBuffer<Value>(_ body: (gss_buffer_t) -> Value) -> Value {
        withUnsafeBytes {
            var buffer = gss_buffer_desc(length: $0.count, value: .init(mutating: $0.baseAddress))
            return body(&buffer)
        }
    }
}
