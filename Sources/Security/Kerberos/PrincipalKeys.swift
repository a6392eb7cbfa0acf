import CKerberos
import Security
import Synchronization

/// All keys of one principal, copied from a keytab into memory for as long as this object exists.
///
/// For a named principal, the library tries only the key with the ticket's version, which a keytab
/// that was made by hand seldom has. Without a name it tries every key of a keytab, so it gets one
/// that holds no other principal's.
final class PrincipalKeys {
    /// The library shares a keytab in memory among all who use its name.
    private static let copies = Atomic<UInt64>(0)

    /// The keytab's name for the library.
    let name = "MEMORY:keys-\(PrincipalKeys.copies.add(1, ordering: .relaxed).newValue)"
    private let library: GSSLibrary
    private var context: krb5_context?
    private var copy: krb5_keytab?

    private var calls: ckerberos_library { library.calls }

    /// Takes the first of `principals` that has keys; `keytab` is `nil` for the default one.
    init(
        of principals: [String],
        in keytab: String?,
        library: GSSLibrary
    ) throws(KerberosError) {
        self.library = library
        try check(library.calls.krb5_init_context(&context))
        try check(library.calls.krb5_kt_resolve(context, name, &copy))
        var source: krb5_keytab?
        if let keytab {
            try check(calls.krb5_kt_resolve(context, keytab, &source))
        } else {
            try check(calls.krb5_kt_default(context, &source))
        }
        defer { _ = library.calls.krb5_kt_close(context, source) }
        var failure = KerberosError("no principal is named")
        for principal in principals {
            do throws(KerberosError) {
                try copyKeys(of: principal, from: source)
                return
            } catch {
                failure = error
            }
        }
        throw failure
    }

    deinit {
        if copy != nil { _ = calls.krb5_kt_close(context, copy) }
        if context != nil { calls.krb5_free_context(context) }
    }

    private func copyKeys(of text: String, from source: krb5_keytab?) throws(KerberosError) {
        var principal: krb5_principal?
        try check(calls.krb5_parse_name(context, text, &principal))
        defer { calls.krb5_free_principal(context, principal) }
        var cursor: krb5_kt_cursor?
        try check(calls.krb5_kt_start_seq_get(context, source, &cursor))
        defer { _ = calls.krb5_kt_end_seq_get(context, source, &cursor) }
        var hasKey = false
        while true {
            var entry = krb5_keytab_entry()
            let code = calls.krb5_kt_next_entry(context, source, &entry, &cursor)
            if Int(code) == KRB5_KT_END { break }
            try check(code)
            defer { _ = calls.krb5_free_keytab_entry_contents(context, &entry) }
            if calls.krb5_principal_compare(context, entry.principal, principal) != 0 {
                try check(calls.krb5_kt_add_entry(context, copy, &entry))
                hasKey = true
            }
        }
        guard hasKey else { throw KerberosError("the keytab has no key of \(text)") }
    }

    private func check(_ code: krb5_error_code) throws(KerberosError) {
        guard code != 0 else { return }
        let message = calls.krb5_get_error_message(context, code)
        defer { calls.krb5_free_error_message(context, message) }
        throw KerberosError(message.map { String(cString: $0) } ?? "Kerberos error \(code)")
    }
}
