import Admin
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Security

/// Pauses or resumes the balancer, through the configuration of all brokers.
struct BalancerPause: ConsoleChange {
    private let isPaused: Bool
    private let update: ConfigurationUpdate
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        try client.require(.alterConfigs, on: .cluster, for: .incrementalAlterConfigs)
        isPaused = try parameters.flag("paused")
        let edit = ConfigurationEdit(
            name: BalancerSettings.pausedKey.name,
            value: isPaused ? "true" : nil
        )
        update = try await ConfigurationUpdate(of: "", type: .broker, [edit], client: client)
        plan = ChangePlan(
            resource: "cluster:\(ResourceType.clusterName)",
            summary: isPaused ? "Pause the balancer." : "Resume the balancer.",
            details: [
                isPaused
                    ? "It starts no new move. Moves under way finish."
                    : "It may start moves at its next check."
            ],
            warnings: isPaused ? ["Until it is resumed, a lost node's replicas stay missing."] : [],
            basis: ""
        )
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        _ = try await update.apply(as: client)
        return isPaused ? "Paused the balancer." : "Resumed the balancer."
    }
}
