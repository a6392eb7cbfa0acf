import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform

/// Registers this node as a broker, keeps it registered, and announces its shutdown.
package struct BrokerLifecycle: MetadataObserver {
    private static let registrationPause = Nanoseconds.milliseconds(500)
    private static let log = Logger("metadata")

    let registration: BrokerRegistration
    let clusterID: String

    package init(registration: BrokerRegistration, clusterID: String) {
        self.registration = registration
        self.clusterID = clusterID
    }

    /// Retries until the node is registered, or the cluster will never take it.
    package func register(in metadata: isolated MetadataService) async throws(MetadataError) {
        try await sendRegistration(in: metadata)
        metadata.addObserver(self)
    }

    private func sendRegistration(
        in metadata: isolated MetadataService
    ) async throws(MetadataError) {
        let command = MetadataCommand(.registerBroker(registration, clusterID: clusterID))
        let waiting = LastingCondition(clock: metadata.clock.system)
        while true {
            do throws(MetadataError) {
                let response = try await metadata.write(command)
                guard case .brokerEpoch(let epoch) = response else { throw response.failure }
                metadata.registered(epoch: epoch)
                guard !metadata.hasFailed else {
                    throw MetadataError(.kafkaStorageError, "its metadata replica is offline")
                }
                guard !isSuperseded(in: metadata.pipeline.committed.brokers) else { continue }
                return waiting.ended { Self.log.info("the node is registered", ["seconds": $0]) }
            } catch {
                if error.rejectsRegistration || metadata.hasFailed { throw error }
                waiting.holds(because: error.message) {
                    Self.log.warning("the node cannot register yet: \(error.message)")
                }
                await metadata.loop.sleep(for: Self.registrationPause)
            }
        }
    }

    /// Whether an earlier incarnation of this node is registered, because its request was delayed.
    ///
    /// That incarnation sends no more heartbeats, so the node would stay fenced.
    private func isSuperseded(in brokers: [MetadataImage.Broker]) -> Bool {
        guard let known = brokers.first(where: { $0.id == registration.id })
        else { return false }
        return known.registration.directoryID == registration.directoryID
            && known.registration.incarnation != registration.incarnation
    }

    package func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {
        guard isSuperseded(in: delta.brokers) else { return }
        Self.log.warning(
            "an earlier incarnation of this node was registered late; registering again"
        )
        Task.immediate(executorPreference: metadata.loop) {
            do throws(MetadataError) {
                try await sendRegistration(in: metadata)
            } catch {
                Self.log.error("the node cannot register again: \(error.message)")
            }
        }
    }

    /// Notifies the cluster that this node is about to stop; gives up after the timeout.
    static func announceShutdown(
        in metadata: isolated MetadataService,
        within nanoseconds: Nanoseconds
    ) async {
        let command = MetadataCommand(.stopBroker(id: metadata.nodeID, epoch: metadata.brokerEpoch))
        let deadline = metadata.clock.system.monotonic + nanoseconds
        while metadata.clock.system.monotonic < deadline {
            if case .responded = await metadata.attempt(command, deadline) { return }
            await metadata.loop.sleep(for: MetadataService.pause)
        }
    }
}
