import Broker
import Configuration
import ControlPlane
import NodeCore
import Platform
import Security
import TLS

/// Gives the listeners that use TLS, and the Raft port, their certificates.
enum ListenerCertificates {
    /// Reads and checks the stores synchronously.
    static func load(
        into settings: inout Node.Settings,
        _ configuration: ServerConfiguration,
        nodes: NodeSecurity?,
        on platform: RealPlatform
    ) throws {
        if let listener = configuration.cluster.secret.passwordListener {
            try NodeSecurity.mark(configuration.nodePasswordMarker, with: listener, platform.files)
        }
        let found = try stores(
            configuration,
            worker: platform.makeWorker(name: "key-stores"),
            on: platform
        )
        guard let stores = found else {
            settings.cluster?.stage = try nodes?.stage(listeners: nil, on: platform)
            return
        }
        settings.broker.stores = stores
        do {
            try load(into: &settings.broker.listeners, from: stores, on: platform)
            settings.cluster?.stage = try nodes?.stage(listeners: stores, on: platform)
        } catch  where !stores.described.isEmpty {
            throw StoreError(
                "\(error); stores were changed while the node ran, and removing \(stores.path) "
                    + "returns to the configured ones"
            )
        }
    }

    /// `nil` if no listener uses TLS.
    static func stores(
        _ configuration: ServerConfiguration,
        worker: @autoclosure () -> Worker,
        on platform: RealPlatform
    ) throws(StoreError) -> ListenerStores? {
        let configured = configuration.storesByListener
        guard !configured.isEmpty else { return nil }
        return try ListenerStores(
            configured: configured,
            secret: configuration.passwordEncoderSecret,
            dataDirectory: configuration.dataDirectory,
            worker: worker(),
            on: platform
        )
    }

    private static func load(
        into listeners: inout [ListenerSettings],
        from stores: ListenerStores,
        on platform: RealPlatform
    ) throws(TLSError) {
        let worker = platform.makeWorker(name: "client-tls")
        for (index, listener) in listeners.enumerated() {
            guard let settings = stores.settings(of: listener) else { continue }
            let tls = try ServerTLS(
                settings,
                fileSystem: platform.files,
                worker: worker,
                clock: platform.clock
            )
            tls.warnUnlessCertificateNames(listener.advertisedAddress.host, listener: listener.name)
            stores.attach(tls, to: listener.name)
            listeners[index].tlsAcceptor = tls
        }
    }
}
