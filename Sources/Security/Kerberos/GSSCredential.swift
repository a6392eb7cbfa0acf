import CKerberos
import Glibc
import Security

/// The keys of a service, or the tickets of a client.
final class GSSCredential {
    /// Under both, Kerberos 5 is the only mechanism that logs a client in, and no plug-in does.
    enum Transport { case sasl, http }

    private let library: GSSLibrary
    private(set) var handle: gss_cred_id_t?

    /// `store` names the library's files and caches; it has a default for each that is `nil`.
    init(
        _ name: GSSName?,
        usage: gss_cred_usage_t,
        store: KeyValuePairs<String, String?>,
        over transport: Transport = .sasl,
        of library: GSSLibrary
    ) throws(KerberosError) {
        self.library = library
        var elements = store.compactMap { key, value in
            value.map { gss_key_value_element_desc(key: strdup(key), value: strdup($0)) }
        }
        defer {
            for text in elements.flatMap({ [$0.key, $0.value] }) { free(.init(mutating: text)) }
        }
        var handle: gss_cred_id_t?
        try library.check { minor in
            elements.withUnsafeMutableBufferPointer {
                var set = gss_key_value_set_desc(count: .init($0.count), elements: $0.baseAddress)
                let only =
                    transport == .http ? library.calls.http_mechanisms : library.calls.mechanisms
                return library.calls.gss_acquire_cred_from(
                    &minor,
                    name?.handle,
                    0,
                    only,
                    usage,
                    &set,
                    &handle,
                    nil,
                    nil
                )
            }
        }
        self.handle = handle
        guard transport == .http else { return }
        try library.check { library.calls.gss_set_neg_mechs(&$0, handle, library.calls.mechanisms) }
    }

    deinit {
        var minor: OM_uint32 = 0
        _ = library.calls.gss_release_cred(&minor, &handle)
    }
}
