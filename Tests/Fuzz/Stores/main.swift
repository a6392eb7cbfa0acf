import Bytes
import Cryptography
import FuzzDriver
import HTTP
import Platform
import Security

@testable import Configuration
@testable import KeyStores

/// Every input goes to every parser.
///
/// The seeds that are stores come from keytool and openssl, with
/// the password "secret".
enum StoreChecks {
    private static var overrides: StoreOverridesFile {
        var file = StoreOverridesFile(secrets: ["SSL": [KeyPassword("secret")]])
        file.iterations = 1
        return file
    }

    static func store(_ bytes: ByteSlice) {
        // Without a password, mutations get past the check of integrity.
        for password in [KeyPassword("secret"), nil] {
            var options = KeyStoreOptions()
            (options.keyStorePassword, options.trustStorePassword) = (password, password)
            for use in [KeyStore.Use.identity, .trust] {
                var store = KeyStore(for: use, options)
                store.iterations = 100
                guard let pem = try? store.pem(of: bytes), use == .trust, KeyStore.isBinary(bytes)
                else { continue }
                let labels = try? PEMBlock.all(in: pem.array).map(\.label)
                require(
                    labels?.allSatisfy { $0 == "CERTIFICATE" } == true,
                    "a trust store gave more than certificates"
                )
            }
        }
    }

    static func jaas(_ text: String) {
        _ = try? LoginModule.plainUsers(of: [JaasParser.module(in: text)])
        for (_, modules) in (try? JaasParser.sections(in: text)) ?? [:] {
            _ = try? LoginModule.plainUsers(of: modules)
        }
    }

    static func tokenResponse(_ bytes: ByteSlice) {
        let grant = ClientCredentialsGrant(
            endpoint: HTTPURL(isSecure: true, host: "login.invalid"),
            clientID: "id",
            secret: KeyPassword("secret"),
            scope: nil,
            audience: nil,
            encodesHeader: false,
            extensions: [:]
        )
        for status in [200, 401] {
            let response = HTTPResponse(status: status, body: bytes)
            guard let issued = try? grant.token(in: response, atMilliseconds: 1 << 40) else {
                continue
            }
            require(
                issued.token.value.text.isHeaderValue && issued.milliseconds >= 0,
                "a bad token is used"
            )
        }
    }

    static func dynamicValues(_ bytes: ByteSlice) {
        let file = ByteSlice(bytes.array + StoreOverridesFile.checksum(bytes))
        guard let values = try? overrides.decode(file).compactMapValues({ $0 }),
            let again = try? overrides.encode(values, salts: SecureRandom(key: [1]))
        else { return }
        _ = try? overrides.decode(again)
    }

    static func seeds() -> [FuzzProgram.Seed] {
        let module = LoginModule.Kind.plain.rawValue + #" required user_a="b\"\101" user_c=d;"#
        let values = """
            listener.name.ssl.ssl.keystore.location L2s=
            listener.name.ssl.ssl.key.password \(String(repeating: "A", count: 64))

            """
        return [
            ("jaas-module", Array(module.utf8)),
            ("jaas-file", Array("/* a */ KafkaServer { // b\n\(module) };".utf8)),
            ("dynamic-values", Array(values.utf8)),
            ("token-response", Array(#"{"access_token":"e30.eyJleHAiOjl9.c","error":"e"}"#.utf8)),
        ]
    }
}

FuzzProgram.run(seeds: StoreChecks.seeds) { bytes in
    StoreChecks.store(bytes)
    StoreChecks.jaas(String(decoding: bytes.array, as: UTF8.self))
    StoreChecks.dynamicValues(bytes)
    StoreChecks.tokenResponse(bytes)
}
