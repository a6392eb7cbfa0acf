import ClusterMetadata
import Platform

/// Keeps this node's listeners in the metadata, where its registration alone does not give them.
///
/// They are due after each registration, and once feature level 2 is finalized.
package actor ListenerRegistration: LoopActor, MetadataObserver {
    package nonisolated let loop: EventLoop

    private static let pause = Nanoseconds.milliseconds(500)

    private let own: BrokerRegistration
    private let listeners: [BrokerListener]
    private weak let metadata: MetadataService?
    private let log = Logger("metadata")
    private var writer: Task<Void, Never>?

    package init(
        _ listeners: [BrokerListener],
        of own: BrokerRegistration,
        in metadata: MetadataService
    ) {
        loop = metadata.loop
        self.own = own
        self.listeners = listeners
        self.metadata = metadata
    }

    /// Returns once the other nodes can send clients to every listener, if the level allows that.
    package func start(isAlone: Bool) async {
        guard let metadata else { return }
        await metadata.addObserver(self)
        update()
        await writer?.value
        let image = metadata.image
        guard !isAlone, image.featureLevel < .level2, image.broker(own.id)?.listeners != listeners
        else { return }
        log.warning(
            "clients of listeners other than PLAINTEXT reach no other node until feature level 2 is"
                + " finalized; upgrade every node, and raise feature.level.max where it is set"
        )
    }

    package nonisolated func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {
        onLoop { $0.update() }
    }

    private func update() {
        guard writer == nil, due != nil else { return }
        writer = Task(executorPreference: loop) { await self.write() }
    }

    private var due: BrokerListeners? {
        guard let image = metadata?.image, image.featureLevel >= .level2,
            let known = image.broker(own.id), known.registration == own, !known.isStopping,
            known.listeners != listeners
        else { return nil }
        return BrokerListeners(id: own.id, epoch: known.epoch, listeners)
    }

    private func write() async {
        defer { writer = nil }
        while let listeners = due, let metadata {
            do throws(MetadataError) {
                _ = try await metadata.write(MetadataCommand(.registerListeners(listeners)))
            } catch {
                log.warning("the node's listeners are not registered yet: \(error.message)")
                if await metadata.hasFailed { return }
            }
            if due != nil { await loop.sleep(for: Self.pause) }
        }
    }
}
