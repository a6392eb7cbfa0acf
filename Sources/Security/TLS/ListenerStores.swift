import Bytes
import Cryptography
import Glibc
import KeyStores
package import Platform
package import Security
import Synchronization

/// The stores of a node's listeners: the configured values, overridden by dynamic ones.
package final class ListenerStores: DynamicStores {
    private typealias Values = [ListenerStoreKey: String]

    package let path: String
    private let configured: [String: KeyStoreOptions]
    private let file: StoreOverridesFile
    private let files: FileSystem
    private let salts: SecureRandom
    /// Runs one change at a time.
    private let worker: Worker
    private let values = Mutex<Values>([:])
    private let users = Mutex<[String: [CredentialStore]]>([:])

    /// Loads the dynamic values from before the last stop; `configured` is keyed by listener.
    package init(
        configured: [String: KeyStoreOptions],
        secret: KeyPassword?,
        dataDirectory: String,
        worker: Worker,
        on platform: any HostPlatform
    ) throws(StoreError) {
        path = dataDirectory + "/listener-stores"
        self.configured = configured
        file = StoreOverridesFile(
            secrets: configured.mapValues {
                [secret, $0.inlineKey, $0.keyStorePassword, $0.keyPassword].compactMap(\.self)
            }
        )
        files = platform.files
        salts = SecureRandom(platform)
        self.worker = worker
        guard files.exists(path) else { return }
        let saved: [ListenerStoreKey: String?]
        do {
            saved = try file.decode(files.readAll(path, limit: StoreOverridesFile.maxBytes))
        } catch {
            throw StoreError("\(path): \(error); remove it to return to the configured stores")
        }
        // Skipping a secret is safe: no secret decides whom to trust, so a store opens as before or
        // not at all.
        for (key, value) in saved where value == nil {
            CredentialStore.log.warning(
                "the secret that encrypted a dynamic value has changed; the configured value is used",
                ["key": key.name, "file": path]
            )
        }
        values.withLock { $0 = saved.compactMapValues { $0 } }
    }

    /// The listener's effective options; `nil` for a listener without TLS.
    package subscript(listener: String) -> KeyStoreOptions? {
        options(of: listener, values.withLock { $0 })
    }

    /// The listener's TLS settings with its effective stores.
    package func settings(of listener: ListenerSettings) -> ListenerTLSSettings? {
        guard var settings = listener.tls else { return nil }
        settings.stores = self[listener.name] ?? settings.stores
        return settings
    }

    /// Later changes of the listener's stores reach `tls`.
    package func attach(_ tls: ServerTLS, to listener: String) {
        users.withLock { $0[listener, default: []].append(tls.store) }
    }

    package func attach(_ tls: NodeTLS, to listener: String) {
        users.withLock { $0[listener, default: []].append(tls.store) }
    }

    package var described: [ListenerStoreKey: String?] {
        let all = values.withLock { $0 }
        return Dictionary(uniqueKeysWithValues: all.map { ($0, $0.key.isHidden ? nil : $1) })
    }

    package func alter(
        _ changes: [ListenerStoreKey: String?],
        validateOnly: Bool
    ) async throws(StoreError) {
        let result = await worker.run {
            Result { try self.apply(changes, validateOnly: validateOnly) }
        }
        try result.mapError { StoreError("\($0)") }.get()
    }

    private func apply(_ changes: [ListenerStoreKey: String?], validateOnly: Bool) throws {
        let old = values.withLock { $0 }
        var new = old
        for (key, value) in changes {
            if let value { try check(value, of: key) }
            new[key] = value
        }
        var prepared: [(CredentialStore, Credentials)] = []
        for listener in Set(changes.keys.map(\.listener)).sorted() {
            guard let options = options(of: listener, new) else { continue }
            if let error = options.errors.first { throw StoreError(error) }
            for store in users.withLock({ $0[listener] ?? [] }) {
                prepared.append((store, try store.prepare(options)))
            }
        }
        let bytes = try file.encode(new, salts: salts)
        guard !validateOnly else { return }
        if new != old { try files.replaceAtomically(path, with: bytes) }
        values.withLock { [new] in $0 = new }
        for (store, credentials) in prepared { store.install(credentials) }
    }

    private func check(_ value: String, of key: ListenerStoreKey) throws(StoreError) {
        guard configured[key.listener] != nil else {
            let names = configured.keys.sorted().joined(separator: ", ")
            throw StoreError("the key names no listener with TLS; the TLS listeners are \(names)")
        }
        let limit = key.key.isHidden ? KeyStore.maxBytes : 4_096
        guard value.utf8.count <= limit, !value.utf8.contains(0) else {
            throw StoreError("\(key.name) has more than \(limit) bytes, or contains NUL")
        }
        guard key.key == .keyStoreLocation || key.key == .trustStoreLocation else { return }
        // Opening a pipe would block the worker forever.
        var status = stat()
        guard stat(value, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            throw StoreError("\(key.name) is not a file on this node")
        }
    }

    private func options(of listener: String, _ values: Values) -> KeyStoreOptions? {
        let own = values.filter { $0.key.listener == listener }.map { ($0.key.key, $0.value) }
        return configured[listener]?.overridden(by: Dictionary(uniqueKeysWithValues: own))
    }
}
