import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Simulator
import Testing

@testable import Broker
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// Nodes whose settings or clocks differ.
extension TieredCluster {
    /// `clockError`: milliseconds by which the system clock is ahead from the start.
    func restart(_ node: NodeID, clockError: Int64 = 0, configs: [String: String]? = nil) throws {
        let machine = self[node]
        if machine.platform?.isOn == true { machine.kill() }
        if let configs { machine.changeBroker { $0.brokerConfigs = configs } }
        machine.start()
        machine.platform?.wallOffsetMilliseconds = clockError
        try machine.waitReady()
    }

    /// Sets a dynamic key of one broker, or of all.
    func alterBroker(_ node: NodeID?, _ key: String, _ value: String) throws {
        var config = IncrementalAlterConfigsRequest.AlterableConfig()
        (config.name, config.value) = (key, value)
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.resourceName) = (4, node.map { "\($0)" } ?? "")
        resource.configs = [config]
        var request = IncrementalAlterConfigsRequest()
        request.resources = [resource]
        let result = try nodes.ask(request, version: 1, of: self[node ?? 1]).responses[0]
        try #require(result.errorCode == 0, "\(result.errorMessage ?? "")")
    }

    func waitForLevel4() throws {
        try wait("the level") { nodes.up.allSatisfy { $0.image.featureLevel >= .level4 } }
    }

    /// The log start of each node that is up.
    func starts(_ topic: String = topic) throws -> [Offset] {
        try nodes.up.map { try on($0.id, topic) { $0.log.logStartOffset } }
    }

    /// The nodes that are up and report their clock to the health.
    var nodesWithClockWarning: [NodeID] {
        nodes.up.filter { machine in
            machine.node?.admin.shards[0].localNode.conditions.all
                .contains { $0.kind == "clock" } == true
        }
        .map(\.id)
    }
}
