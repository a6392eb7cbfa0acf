import Configuration
import Cryptography
import HTTP
import ObjectStorage
import Platform
import S3

/// Makes the object store that a configuration names.
enum ObjectStores {
    private static let log = Logger("server")

    /// Opens the store without sending or creating anything; `nil` without `object.store.url`.
    static func open(
        _ configuration: ServerConfiguration,
        on platform: any HostPlatform
    ) throws(ConfigurationError) -> (any ObjectStore)? {
        guard let url = configuration.objectStore.url else { return nil }
        return try open(url, namedBy: "object.store.url", configuration, on: platform)
    }

    /// Opens the store of `replication.bucket.url`; `nil` if replication has none of its own.
    static func forReplication(
        _ configuration: ServerConfiguration,
        on platform: any HostPlatform
    ) throws(ConfigurationError) -> (any ObjectStore)? {
        let options = configuration.objectStore
        guard let url = options.replicationURL, url != options.url else { return nil }
        if case .directory(let path) = url { createDirectory(path, in: platform.files) }
        return try open(url, namedBy: "replication.bucket.url", configuration, on: platform)
    }

    private static func open(
        _ url: ObjectStoreURL,
        namedBy setting: String,
        _ configuration: ServerConfiguration,
        on platform: any HostPlatform
    ) throws(ConfigurationError) -> any ObjectStore {
        switch url {
        case .directory(let path):
            return DirectoryObjectStore(
                path: path,
                url: "\(url)",
                timeoutMilliseconds: configuration.objectStore.requestTimeoutMilliseconds,
                on: platform
            )
        case .s3(let location):
            var settings = try configuration.s3Settings(for: location)
            settings.urlSetting = setting
            log.info("object store: \(settings)")
            do {
                return try S3ObjectStore(settings, on: platform)
            } catch {
                throw ConfigurationError("\(error)")
            }
        }
    }

    /// The settings for a starting node; a store that does not work is reported by the node's
    /// health.
    static func nodeSettings(
        _ configuration: ServerConfiguration,
        on platform: any HostPlatform
    ) throws(ConfigurationError) -> ObjectStorageSettings? {
        guard let store = try open(configuration, on: platform) else { return nil }
        let options = configuration.objectStore
        if case .directory(let path) = options.url { createDirectory(path, in: platform.files) }
        var settings = ObjectStorageSettings(store: store)
        settings.uploadBytes = options.uploadBytes
        settings.uploadIntervalMilliseconds = options.uploadIntervalMilliseconds
        settings.cacheBytes = options.cacheBytes
        settings.recoveryIntervalMilliseconds = options.recoveryIntervalMilliseconds
        settings.keptRecoveryPoints = options.recoveryPoints
        settings.silenceMilliseconds = options.silenceMilliseconds
        settings.encryptionKey = try encryptionKey(configuration)
        return settings
    }

    /// The endpoint and region that the operator has set, under Iceberg's names for Java and Python.
    static func catalogDefaults(_ configuration: ServerConfiguration) -> [String: String] {
        guard case .s3 = configuration.objectStore.url else { return [:] }
        let s3 = configuration.objectStore.s3
        let usesPathStyle = s3.usesPathStyle ?? s3.endpoint.map { _ in true }
        let properties: [String: String?] = [
            "s3.endpoint": s3.endpoint?.description, "s3.region": s3.region,
            "client.region": s3.region, "s3.path-style-access": usesPathStyle?.description,
        ]
        return properties.compactMapValues { $0 }
    }

    static func encryptionKey(
        _ configuration: ServerConfiguration
    ) throws(ConfigurationError) -> EncryptionKey? {
        try configuration.readEncryptionKey().map(EncryptionKey.init)
    }

    private static func createDirectory(_ path: String, in files: FileSystem) {
        guard !files.exists(path) else { return }
        do {
            try files.createDirectory(path)
            log.warning(
                "created the object store's directory; if it should exist, check that its volume"
                    + " is mounted",
                ["path": path]
            )
        } catch {
            log.warning("cannot create the object store's directory", ["error": "\(error)"])
        }
    }
}
