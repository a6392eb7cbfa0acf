import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import KafkaAPIs
@testable import NodeCore

/// How configurations are described to clients, and what clients may change.
struct ConfigRequestTests {
    private static let topic: Int8 = 2
    private static let broker: Int8 = 4
    private static let logger: Int8 = 8
    private static let group: Int8 = 32

    /// Sets keys, or deletes those without a value.
    static func change(
        _ values: KeyValuePairs<String, String?>,
        of type: Int8,
        _ name: String,
        in cluster: NodeCluster
    ) throws -> IncrementalAlterConfigsResponse.AlterConfigsResourceResponse {
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        resource.resourceType = type
        resource.resourceName = name
        resource.configs = values.map { key, value in
            var config = IncrementalAlterConfigsRequest.AlterableConfig()
            config.name = key
            config.configOperation = value == nil ? 1 : 0
            config.value = value
            return config
        }
        var request = IncrementalAlterConfigsRequest()
        request.resources = [resource]
        return try unwrap(cluster.ask(request, version: 1).responses.first)
    }

    private static func replace(
        with values: KeyValuePairs<String, String?>,
        of type: Int8,
        _ name: String,
        validateOnly: Bool = false,
        in cluster: NodeCluster
    ) throws -> ErrorCode? {
        var resource = AlterConfigsRequest.AlterConfigsResource()
        resource.resourceType = type
        resource.resourceName = name
        resource.configs = values.map { key, value in
            var config = AlterConfigsRequest.AlterableConfig()
            config.name = key
            config.value = value
            return config
        }
        var request = AlterConfigsRequest()
        request.resources = [resource]
        request.validateOnly = validateOnly
        let response = try unwrap(cluster.ask(request, version: 2).responses.first)
        return ErrorCode(rawValue: response.errorCode)
    }

    private static func described(
        _ type: Int8,
        _ name: String,
        keys: [String]? = nil,
        in cluster: NodeCluster
    ) throws -> [DescribeConfigsResponse.DescribeConfigsResourceResult] {
        var resource = DescribeConfigsRequest.DescribeConfigsResource()
        resource.resourceType = type
        resource.resourceName = name
        resource.configurationKeys = keys
        var request = DescribeConfigsRequest()
        request.resources = [resource]
        request.includeSynonyms = true
        return try unwrap(cluster.ask(request, version: 4).results.first).configs
    }

    // MARK: Brokers

    @Test func `at the initial level one broker of several is given no configuration`() throws {
        let cluster = try NodeCluster(seed: 45) { $0.broker.maxFeatureLevel = .initial }
        let key = "log.retention.ms"
        let refused = try Self.change([key: "5"], of: Self.broker, "2", in: cluster)
        expectEqual(refused.errorCode, ErrorCode.invalidRequest.rawValue)
        let remedy = "--entity-type brokers --entity-default"
        expectEqual(refused.errorMessage?.contains(remedy), true)
        expectTrue(cluster.machines.allSatisfy { $0.image.brokerConfigs.isEmpty })

        try expectEqual(Self.change([key: "5"], of: Self.broker, "", in: cluster).errorCode, 0)
        // It has none of its own that could be deleted.
        try expectEqual(Self.change([key: nil], of: Self.broker, "2", in: cluster).errorCode, 0)
        for name in ["", "2"] {
            let found = try Self.described(Self.broker, name, keys: [key], in: cluster)
            expectEqual(found.map(\.value), ["5"])
            expectEqual(
                found.map(\.configSource),
                [ConfigurationSource.dynamicDefaultBroker.rawValue]
            )
        }
    }

    @Test func `a broker's own value goes before the default of all, on that broker`() throws {
        let key = "message.max.bytes"
        let cluster = try NodeCluster(seed: 54, brokerConfigs: [key: "3000"])
        try cluster.createTopic("t", on: [[1], [2]])
        try expectEqual(Self.change([key: "2000"], of: Self.broker, "", in: cluster).errorCode, 0)
        try expectEqual(Self.change([key: "100"], of: Self.broker, "1", in: cluster).errorCode, 0)
        for (type, name, key) in [(Self.broker, "1", key), (Self.topic, "t", "max.message.bytes")] {
            let found = try unwrap(Self.described(type, name, keys: [key], in: cluster).first)
            expectEqual(found.value, "100")
            expectEqual(found.configSource, 2)
            expectEqual(found.synonyms.map(\.value), ["100", "2000", "3000", "1048588"])
            expectEqual(found.synonyms.map(\.source), [2, 3, 4, 5])
        }
        func produce(to node: NodeID) throws -> ErrorCode? {
            _ = cluster.simulation.run(for: .seconds(1))
            let value = ByteSlice(String(repeating: ".", count: 500))
            let request = ProduceRequest(value, to: "t", node.rawValue - 1)
            let response = try cluster.ask(request, version: 9, of: cluster.machine(node))
            let code = response.responses.first?.partitionResponses.first?.errorCode
            return code.flatMap { ErrorCode(rawValue: $0) }
        }
        try expectEqual(produce(to: 1), .messageTooLarge)
        try expectEqual(produce(to: 2), ErrorCode.none)
        try expectEqual(Self.replace(with: [:], of: Self.broker, "1", in: cluster), ErrorCode.none)
        try expectEqual(produce(to: 1), ErrorCode.none)
    }

    @Test(arguments: [FeatureLevel.initial, .level2])
    func `the configuration of the only broker is its own`(level: FeatureLevel) throws {
        let cluster = try NodeCluster(1, seed: 46) { $0.broker.maxFeatureLevel = level }
        let key = "log.retention.ms"
        try expectEqual(Self.change([key: "5"], of: Self.broker, "1", in: cluster).errorCode, 0)
        let found = try Self.described(Self.broker, "1", keys: [key], in: cluster)
        expectEqual(found.map(\.value), ["5"])
        expectEqual(found.map(\.configSource), [ConfigurationSource.dynamicBroker.rawValue])
        try expectEqual(Self.change([key: nil], of: Self.broker, "1", in: cluster).errorCode, 0)
        #expect(cluster.machine(1).image.brokerConfigs.isEmpty)
    }

    /// As `kafka-reassign-partitions --verify` does, whether there were throttles or not.
    @Test(arguments: [1, 3]) func `throttles that nobody set are deleted`(brokers: Int) throws {
        let cluster = try NodeCluster(brokers, seed: 47)
        for broker in 1...brokers {
            let response = try Self.change(
                [
                    "leader.replication.throttled.rate": nil,
                    "follower.replication.throttled.rate": nil,
                    "replica.alter.log.dirs.io.max.bytes.per.second": nil,
                ],
                of: Self.broker,
                "\(broker)",
                in: cluster
            )
            expectEqual(response.errorCode, 0)
        }
    }

    // MARK: Loggers and groups

    /// The levels belong to the process, so only a logger that no other test reads is changed.
    @Test func `a logger's level is set, refused or deleted as in Kafka`() throws {
        let cluster = try NodeCluster(1, seed: 55)
        func change(
            _ values: KeyValuePairs<String, String?>,
            on node: String = "1"
        ) throws
            -> ErrorCode?
        {
            let response = try Self.change(values, of: Self.logger, node, in: cluster)
            return ErrorCode(rawValue: response.errorCode)
        }
        try expectEqual(change(["tls": "FATAL"]), ErrorCode.none)
        try expectEqual(change(["tls": "DEBUG", "kafka.server": "INFO"]), .invalidConfig)
        try expectEqual(change(["tls": "debug"]), .invalidConfig)
        try expectEqual(change(["root": nil]), .invalidRequest)
        try expectEqual(change(["tls": "WARN"], on: "2"), .invalidRequest)
        let legacy = try Self.replace(with: ["tls": "WARN"], of: Self.logger, "1", in: cluster)
        expectEqual(legacy, .invalidRequest)
        let found = try Self.described(Self.logger, "1", keys: ["tls"], in: cluster)
        expectEqual(found.map(\.value), ["FATAL"])
        expectEqual(found.map(\.configSource), [6])
        try expectEqual(change(["tls": nil]), ErrorCode.none)
        #expect(LogLevels.threshold(of: "tls") != .fatal)
    }

    @Test func `a group's configuration is described and replaced`() throws {
        let cluster = try NodeCluster(seed: 56)
        let key = "consumer.session.timeout.ms"
        try expectEqual(Self.change([key: "50000"], of: Self.group, "g", in: cluster).errorCode, 0)
        let unnamed = try Self.change([key: "50000"], of: Self.group, "", in: cluster)
        expectEqual(unnamed.errorCode, ErrorCode.invalidRequest.rawValue)
        let found = try Self.described(Self.group, "g", in: cluster).filter {
            $0.name.hasPrefix("consumer.")
        }
        expectEqual(found.map(\.value), ["1000", "5000", "50000"])
        expectEqual(found.map(\.configSource), [5, 5, 8])
        expectEqual(found.last?.synonyms.map(\.name), [key, "group." + key])
        try expectEqual(Self.replace(with: [:], of: Self.group, "g", in: cluster), ErrorCode.none)
        #expect(cluster.machine(1).image.entityConfigs.configuredGroups.isEmpty)
    }

    // MARK: Topics

    @Test func `an empty list of keys asks for all of them`() throws {
        let cluster = try NodeCluster(1, seed: 48)
        try cluster.createTopic("t", on: [[1]])
        for (type, name) in [(Self.topic, "t"), (Self.broker, "1")] {
            let all = try Self.described(type, name, in: cluster).map(\.name)
            #expect(all.count > 10)
            try expectEqual(Self.described(type, name, keys: [], in: cluster).map(\.name), all)
        }
    }

    @Test func `a value is described as parsed, and a success has no message`() throws {
        let cluster = try NodeCluster(1, seed: 51)
        try cluster.createTopic("t", on: [[1]])
        let key = "min.cleanable.dirty.ratio"
        let set = try Self.change([key: " 0.250"], of: Self.topic, "t", in: cluster)
        expectEqual(set.errorCode, 0)
        expectNil(set.errorMessage)
        let all = try Self.described(Self.topic, "t", in: cluster)
        expectEqual(all.filter { $0.configSource != 5 }.map(\.value), ["0.25"])
        expectTrue(all.allSatisfy { !$0.readOnly && $0.documentation == nil })
        expectTrue(try Self.described(Self.broker, "", in: cluster).isEmpty)
    }

    @Test func `a resource that is named twice is not changed`() throws {
        let cluster = try NodeCluster(1, seed: 52)
        try cluster.makeTopics(["t", "u"], on: [[1]])
        var config = AlterConfigsRequest.AlterableConfig()
        config.name = "retention.ms"
        config.value = "5"
        var request = AlterConfigsRequest()
        request.resources = ["t", "u", "t", "", "a b"].map { name in
            var resource = AlterConfigsRequest.AlterConfigsResource()
            resource.resourceType = Self.topic
            resource.resourceName = name
            resource.configs = [config]
            return resource
        }
        let expected: [ErrorCode] = [
            .invalidRequest, .none, .invalidRequest, .invalidRequest, .invalidTopicException,
        ]
        let responses = try cluster.ask(request, version: 2).responses
        expectEqual(responses.map(\.errorCode), expected.map(\.rawValue))
        expectEqual(cluster.machine(1).image.sortedTopics.map(\.configs.count), [0, 1])

        request.resources = Array(
            repeating: request.resources[0],
            count: MetadataChanges.maxItems + 1
        )
        let refused = try cluster.ask(request, version: 2).responses
        expectEqual(Set(refused.map(\.errorCode)), [ErrorCode.policyViolation.rawValue])
        expectEqual(refused.compactMap(\.errorMessage).count, 1)
    }

    @Test func `a resource is looked up a limited number of times per request`() throws {
        let cluster = try NodeCluster(1, seed: 53)
        var request = DescribeConfigsRequest()
        request.resources = (0..<1_500).map {
            var resource = DescribeConfigsRequest.DescribeConfigsResource()
            (resource.resourceType, resource.resourceName) = (4, "1")
            resource.configurationKeys = ["unknown.\($0)"]
            return resource
        }
        let codes = try cluster.ask(request, version: 4).results.map(\.errorCode)
        expectEqual(codes.prefix { $0 == 0 }.count, 1_001)
        expectEqual(codes.count { $0 == ErrorCode.policyViolation.rawValue }, 499)
    }

    @Test func `descriptions stop at the response's limit, and the rest is refused`() throws {
        let cluster = try NodeCluster(1, seed: 53)
        try cluster.createTopic("t", on: [[1]])
        let key = "leader.replication.throttled.replicas"
        let long = (0..<4_000).map { "\($0):1" }.joined(separator: ",")
        try expectEqual(Self.change([key: long], of: Self.topic, "t", in: cluster).errorCode, 0)
        var request = DescribeConfigsRequest()
        request.includeSynonyms = true
        // A key list of its own keeps each resource from being a repetition: 1 GB in all.
        request.resources = (0..<20_000).map {
            var resource = DescribeConfigsRequest.DescribeConfigsResource()
            resource.resourceType = Self.topic
            resource.resourceName = "t"
            resource.configurationKeys = [key, "\($0)"]
            return resource
        }
        let results = try cluster.ask(request, version: 4).results
        let described = results.prefix { $0.errorCode == 0 }.count
        expectEqual(results.count, 20_000)
        #expect((7 << 20...8 << 20).contains(described * 2 * long.utf8.count))
        expectEqual(results[described].errorMessage?.contains("another request"), true)
        let excessive = ErrorCode.policyViolation.rawValue
        expectTrue(
            results[described...].allSatisfy { $0.errorCode == excessive && $0.configs.isEmpty }
        )
    }

    @Test func `AlterConfigs replaces all that was set`() throws {
        let cluster = try NodeCluster(1, seed: 49)
        try cluster.createTopic("t", on: [[1]])
        var configs: [String: String]? { cluster.machine(1).topic("t")?.configs }
        let set = try Self.change(
            ["retention.ms": "5", "segment.bytes": "22"],
            of: Self.topic,
            "t",
            in: cluster
        )
        expectEqual(set.errorCode, 0)
        let before = configs
        expectEqual(before, ["retention.ms": "5", "segment.bytes": "22"])

        func replace(
            _ values: KeyValuePairs<String, String?>,
            validateOnly: Bool = false
        ) throws
            -> ErrorCode?
        {
            try Self.replace(
                with: values,
                of: Self.topic,
                "t",
                validateOnly: validateOnly,
                in: cluster
            )
        }
        try expectEqual(replace(["no.such.key": "1"]), .invalidConfig)
        try expectEqual(replace(["retention.ms": nil]), .invalidRequest)
        try expectEqual(replace(["retention.ms": "6"], validateOnly: true), ErrorCode.none)
        expectEqual(configs, before)
        try expectEqual(replace(["retention.ms": "6", "retention.bytes": "7"]), ErrorCode.none)
        expectEqual(configs, ["retention.ms": "6", "retention.bytes": "7"])
        try expectEqual(replace([:]), ErrorCode.none)
        expectEqual(configs, [:])
    }

    @Test func `AlterConfigs replaces what was set for all brokers`() throws {
        let cluster = try NodeCluster(seed: 50)
        let values: KeyValuePairs<String, String?> = [
            "log.retention.ms": "5", "log.segment.bytes": "22",
        ]
        try expectEqual(Self.change(values, of: Self.broker, "", in: cluster).errorCode, 0)
        let next: KeyValuePairs<String, String?> = ["log.retention.ms": "6"]
        try expectEqual(Self.replace(with: [:], of: Self.broker, "1", in: cluster), ErrorCode.none)
        expectEqual(cluster.machine(1).image.brokerConfigs.count, 2)
        try expectEqual(Self.replace(with: next, of: Self.broker, "", in: cluster), ErrorCode.none)
        let image = try unwrap(cluster.up.first).image
        expectEqual(image.brokerConfigs, ["log.retention.ms": "6"])
    }
}
