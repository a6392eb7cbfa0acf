import CKerberos
import Security

/// A name as the library holds it.
final class GSSName {
    private let library: GSSLibrary
    private(set) var handle: gss_name_t?

    /// Takes over a name that the library has returned.
    init(_ handle: gss_name_t?, of library: GSSLibrary) {
        self.handle = handle
        self.library = library
    }

    convenience init(principal: String, of library: GSSLibrary) throws(KerberosError) {
        try self.init(principal, library.calls.principal_name, library)
    }

    /// Without a host, it stands for the service on every host.
    convenience init(service: String, host: String?, of library: GSSLibrary) throws(KerberosError) {
        let text = host.map { "\(service)@\($0)" } ?? service
        try self.init(text, library.calls.service_name, library)
    }

    private convenience init(
        _ text: String,
        _ type: gss_OID?,
        _ library: GSSLibrary
    ) throws(KerberosError) {
        var handle: gss_name_t?
        try library.check { minor in
            Array(text.utf8).withBuffer { library.calls.gss_import_name(&minor, $0, type, &handle) }
        }
        self.init(handle, of: library)
    }

    deinit {
        var minor: OM_uint32 = 0
        _ = library.calls.gss_release_name(&minor, &handle)
    }

    func text() throws(KerberosError) -> String {
        var buffer = gss_buffer_desc()
        try library.check { library.calls.gss_display_name(&$0, handle, &buffer, nil) }
        // Replacing invalid bytes would give two principals one name.
        guard let text = String(validating: library.take(&buffer), as: UTF8.self) else {
            throw KerberosError("the principal's name is not UTF-8")
        }
        return text
    }
}
