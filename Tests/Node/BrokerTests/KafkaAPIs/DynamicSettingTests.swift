import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// Kafka's dynamic broker keys beyond the defaults of topics.
struct DynamicSettingTests {
    private func alter(
        _ values: KeyValuePairs<String, String?>,
        of broker: String = "",
        in cluster: NodeCluster
    ) throws -> Bool {
        try cluster.eventually("the level") { cluster.machine(1).image.featureLevel >= .level3 }
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.resourceName) = (4, broker)
        resource.configs = values.map { name, value in
            var config = IncrementalAlterConfigsRequest.AlterableConfig()
            (config.name, config.value, config.configOperation) = (
                name, value, value == nil ? 1 : 0
            )
            return config
        }
        var request = IncrementalAlterConfigsRequest()
        request.resources = [resource]
        let code = try cluster.ask(request, version: 1, of: cluster.machine(1)).responses[0]
            .errorCode
        expectTrue(code == 0 || code == ErrorCode.invalidRequest.rawValue)
        _ = cluster.simulation.run(for: .seconds(1))
        return code == 0
    }

    @Test func `limits on connections count those that are open already`() throws {
        let cluster = try NodeCluster(2, seed: 5)
        let hosts = (1...2).map { SimulatedPlatform(cluster.simulation, host: "10.0.0.\($0)") }
        var open: [TestClient] = []
        func served(from host: Int, of count: Int = 6) throws -> Int {
            let clients = try cluster.holdConnections(count, to: 2, from: hosts[host - 1])
            open += clients
            return clients.count
        }
        try expectEqual(served(from: 1, of: 2), 2)
        expectTrue(try alter(["max.connections.per.ip": "3"], in: cluster))
        try expectEqual(served(from: 1), 1)
        expectTrue(
            try alter(["max.connections.per.ip.overrides": "10.0.0.2:5"], of: "2", in: cluster)
        )
        try expectEqual(served(from: 2), 5)
        expectTrue(try alter(["max.connections.per.ip": nil, "max.connections": "9"], in: cluster))
        expectTrue(
            try alter(["max.connections": "10", "num.io.threads": "9"], of: "2", in: cluster)
        )
        try expectEqual(served(from: 1), 2)
    }

    @Test func `what would not protect, or would lock everybody out, is refused`() throws {
        let cluster = try NodeCluster(1, seed: 6)
        let refused: KeyValuePairs<String, String> = [
            "max.connection.creation.rate": "5", "cordoned.log.dirs": "*",
            "listener.name.plaintext.max.connections": "5", "ssl.client.auth": "required",
            "max.connections": "0", "max.connections.per.ip": "0", "num.io.threads": "many",
            "max.connections.per.ip.overrides": "a.example:1",
            "group.consumer.assignment.interval.ms": "999999",
        ]
        for (key, value) in refused {
            expectTrue(try !alter(["log.retention.ms": "5", key: value], in: cluster), "\(key)")
        }
        #expect(cluster.machine(1).image.brokerConfigs.isEmpty)
        expectTrue(try alter(["max.connection.creation.rate": "2147483647"], in: cluster))
    }

    @Test func `a shorter backoff wakes the cleaner`() throws {
        let log = try Changelog(seed: 8, isStandalone: true) {
            $0.broker.cleaner.backoffMilliseconds = 3_600_000
        }
        let metrics = CleanerMetrics(in: try unwrap(log.cluster.machine(1).node).metrics)
        for value in 0..<30 { try log.produce([("key", "\(value)")]) }
        _ = log.cluster.simulation.run(for: .seconds(10))
        expectEqual(metrics.passes.current, 0)
        expectTrue(try alter(["log.cleaner.backoff.ms": "0"], in: log.cluster))
        try log.cluster.eventually("a pass", seconds: 10) { metrics.passes.current > 0 }
    }
}
