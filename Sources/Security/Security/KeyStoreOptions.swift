/// Kafka's keys for key and trust stores, the same for brokers and clients.
package enum StoreKey: String, CaseIterable, Sendable {
    case keyStoreType = "ssl.keystore.type"
    case keyStoreLocation = "ssl.keystore.location"
    case keyStorePassword = "ssl.keystore.password"
    case keyPassword = "ssl.key.password"
    case inlineKey = "ssl.keystore.key"
    case inlineChain = "ssl.keystore.certificate.chain"
    case trustStoreType = "ssl.truststore.type"
    case trustStoreLocation = "ssl.truststore.location"
    case trustStorePassword = "ssl.truststore.password"
    case inlineAuthorities = "ssl.truststore.certificates"

    package var isSecret: Bool { self == .inlineKey || rawValue.hasSuffix(".password") }

    /// Inline certificates are hidden too, as in Kafka.
    package var isHidden: Bool { isSecret || self == .inlineChain || self == .inlineAuthorities }
}

/// Why a store cannot be used; it quotes nothing of the store and no password.
package struct StoreError: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// The location of certificates or a key.
package enum StoreSource: Equatable, Sendable {
    case file(String)
    case inline(KeyPassword, StoreKey)

    /// The path or setting name, for messages.
    package var name: String {
        switch self {
        case .file(let path): path
        case .inline(_, let key): key.rawValue
        }
    }
}

/// The configuration of a node's or client's certificate, key and trusted authorities.
package struct KeyStoreOptions: Equatable, Sendable {
    package var certificateFile: String?
    /// `nil` if the key is in the certificate's file.
    package var keyFile: String?
    package var authorityFile: String?
    package var inlineChain: KeyPassword?
    package var inlineKey: KeyPassword?
    package var inlineAuthorities: KeyPassword?
    package var keyPassword: KeyPassword?
    package var keyStorePassword: KeyPassword?
    package var trustStorePassword: KeyPassword?
    /// Only validated; the format is detected from the bytes, since keytool writes PKCS12 into
    /// `.jks` files.
    package var keyStoreType: String?
    package var trustStoreType: String?

    package init(certificate: String? = nil, key: String? = nil, authority: String? = nil) {
        certificateFile = certificate
        keyFile = key
        authorityFile = authority
    }

    package var certificate: StoreSource? { source(inlineChain, .inlineChain, certificateFile) }
    package var key: StoreSource? { source(inlineKey, .inlineKey, keyFile ?? certificateFile) }
    package var authority: StoreSource? {
        source(inlineAuthorities, .inlineAuthorities, authorityFile)
    }

    private func source(_ text: KeyPassword?, _ key: StoreKey, _ path: String?) -> StoreSource? {
        if let text { .inline(text, key) } else { path.map(StoreSource.file) }
    }

    /// Returns the options with `values` applied; a store in `values` replaces one given in another
    /// form.
    package func overridden(by values: [StoreKey: String]) -> KeyStoreOptions {
        var new = self
        if values[.keyStoreLocation] ?? certificateFile != certificateFile {
            (new.keyFile, new.inlineKey, new.inlineChain) = (nil, nil, nil)
        }
        if values[.inlineKey] != nil { new.keyFile = nil }
        if values[.inlineChain] != nil { new.certificateFile = nil }
        if values[.trustStoreLocation] != nil { new.inlineAuthorities = nil }
        if values[.inlineAuthorities] != nil { new.authorityFile = nil }
        for (key, value) in values {
            switch key {
            case .keyStoreType: new.keyStoreType = value
            case .keyStoreLocation: new.certificateFile = value
            case .keyStorePassword: new.keyStorePassword = KeyPassword(value)
            case .keyPassword: new.keyPassword = KeyPassword(value)
            case .inlineKey: new.inlineKey = KeyPassword(value)
            case .inlineChain: new.inlineChain = KeyPassword(value)
            case .trustStoreType: new.trustStoreType = value
            case .trustStoreLocation: new.authorityFile = value
            case .trustStorePassword: new.trustStorePassword = KeyPassword(value)
            case .inlineAuthorities: new.inlineAuthorities = KeyPassword(value)
            }
        }
        return new
    }

    /// The configuration errors that do not depend on the stores' contents.
    package var errors: [String] {
        var found: [String] = []
        let twice = [
            (certificate, certificateFile), (key, keyFile), (authority, authorityFile),
        ]
        for case (.inline(_, let key)?, let path?) in twice {
            found.append("both \(key.rawValue) and the file \(path) are given; remove one")
        }
        if certificate != nil, key == nil {
            found.append("ssl.keystore.certificate.chain needs ssl.keystore.key")
        }
        if inlineChain == nil, inlineKey != nil {
            found.append("ssl.keystore.key needs ssl.keystore.certificate.chain")
        }
        let types = [(keyStoreType, certificateFile), (trustStoreType, authorityFile)]
        for case (let type?, let path?) in types
        where !["PEM", "PKCS12", "JKS"].contains(type.uppercased()) {
            found.append(
                "stores of type \(type) are not read, only PKCS12, JKS and PEM; convert it with "
                    + "`keytool -importkeystore -srckeystore \(path) -srcstoretype \(type) "
                    + "-destkeystore store.p12 -deststoretype PKCS12`"
            )
        }
        return found
    }
}
