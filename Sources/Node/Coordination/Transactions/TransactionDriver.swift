import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import ServerDefaults

/// Runs the transaction coordinator on the partitions of `__transaction_state`.
package struct TransactionDriver: CoordinatorDriver {
    package static let topic = InternalTopic.transactionState

    let settings: TransactionSettings
    let monitor: TransactionMonitor
    // Weak, because both own the partitions, which own their driver.
    weak var metadata: MetadataService?
    weak var markers: MarkerWriter?

    package init(
        settings: TransactionSettings,
        monitor: TransactionMonitor,
        metadata: MetadataService? = nil,
        markers: MarkerWriter? = nil
    ) {
        self.settings = settings
        self.monitor = monitor
        self.metadata = metadata
        self.markers = markers
    }

    package var retentionInterval: Nanoseconds {
        settings.options.expirationCheckInterval.inNanoseconds
    }

    package var expiryAge: Milliseconds { settings.options.idExpiration }

    package var snapshots: SnapshotPolicy {
        SnapshotPolicy(leastRecords: settings.snapshotRecords, keptRecords: settings.keptRecords)
    }

    package func makeShard(
        partition: Int32,
        clock: ClusterClock,
        generator: SeededGenerator
    ) -> TransactionCoordinatorShard {
        TransactionCoordinatorShard(settings: settings, observer: monitor) { clock.now }
    }

    package func perform(_ action: TransactionAction, for leader: CoordinatorLeader<Self>) async {
        switch action {
        case .allocateProducerID(let id):
            // Without an id, clients get an error that they retry, and a timeout's abort backs off.
            let producerID = try? await metadata?.nextProducerID()
            await leader.run { $0.producerIDAllocated(producerID, for: id, now: $1) }
        case .writeMarkers(let id, let marker, let spoken, let partitions):
            guard let markers else { return }
            let bumpsEpoch = spoken == .epochPerTransaction
            let codes = await markers.write(marker, to: partitions, bumpsEpoch: bumpsEpoch)
            await leader.run { $0.markersWritten(codes, for: id, now: $1) }
        }
    }
}
