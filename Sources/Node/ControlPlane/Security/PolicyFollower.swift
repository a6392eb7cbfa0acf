import ClusterMetadata
import NodeCore
import Platform
import ServerDefaults

/// Keeps this node's policy in the metadata, and its ``ProtectionReport`` in the health and the log.
package actor PolicyFollower: LoopActor, MetadataObserver {
    package nonisolated let loop: EventLoop

    private static let retryInterval = Nanoseconds.milliseconds(500)

    private let registration: BrokerRegistration
    private let report: ProtectionReport
    private let conditions: NodeConditions
    private weak let metadata: MetadataService?
    private weak let network: ClusterNetwork?
    private let log = Logger("metadata")
    private var reported: [NodeCondition] = []
    private var writer: Task<Void, Never>?

    package init(
        _ settings: ProtectionOptions,
        of registration: BrokerRegistration,
        metadata: MetadataService,
        network: ClusterNetwork?,
        conditions: NodeConditions
    ) {
        loop = metadata.loop
        report = ProtectionReport(
            own: metadata.authorizer.own,
            settings: settings,
            atStart: metadata.image.policies.cluster
        )
        self.registration = registration
        self.metadata = metadata
        self.network = network
        self.conditions = conditions
    }

    /// Waits for one attempt only: a node with a full disk must start, so that topics can be deleted.
    package func start() async {
        // After a failure, `update` starts the writer, which retries and logs.
        if let due { _ = try? await metadata?.write(due) }
        await metadata?.addObserver(self)
        update()
    }

    package nonisolated func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {
        onLoop { $0.update() }
    }

    private func update() {
        guard let image = metadata?.image else { return }
        publish(report.conditions(in: image))
        guard writer == nil, due != nil else { return }
        writer = Task(executorPreference: loop) { await self.write() }
    }

    /// Also due when a node's removal or a restore has changed what the settings call for.
    private var due: MetadataCommand? {
        guard let image = metadata?.image, image.featureLevel >= .level3,
            let known = image.broker(registration.id), known.registration == registration,
            !known.isStopping
        else { return nil }
        let members = network?.nodeIDs.count ?? 1
        let own = report.own.limited(to: image.featureLevel)
        guard
            image.policies[node: known.id] != own
                || ClusterPolicy.due(members: members, in: image) != image.policies.cluster
        else { return nil }
        return MetadataCommand(
            .security(
                .declare(own, node: known.id, epoch: known.epoch, members: Int32(members))
            )
        )
    }

    private func write() async {
        defer { writer = nil }
        let waiting = LastingCondition(clock: loop.clock)
        while let command = due {
            do throws(MetadataError) {
                try await metadata?.write(command).requireDone()
            } catch {
                waiting.holds(because: error.message) {
                    log.warning("the node's policy is not registered yet: \(error.message)")
                }
            }
            if due != nil { await loop.sleep(for: Self.retryInterval) }
        }
    }

    private func publish(_ found: [NodeCondition]) {
        guard found != reported else { return }
        for index in 0..<max(found.count, reported.count) {
            conditions.set("protection-\(index)", to: index < found.count ? found[index] : nil)
        }
        // The configuration's own warnings are logged already.
        for new in found
        where !reported.contains(new) && !report.settings.unmet.contains(new.message) {
            log.warning(new.message)
        }
        reported = found
    }
}
