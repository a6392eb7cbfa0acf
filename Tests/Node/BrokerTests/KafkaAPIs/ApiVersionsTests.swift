import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import KafkaAPIs
@testable import KafkaServer
@testable import NodeCore

struct ApiVersionsTests {
    @Test(arguments: [6, 99, -1] as [Int16])
    func `an unknown version gets a response in version 0, and the client asks again`(
        version: Int16
    ) throws {
        let cluster = try NodeCluster(1, seed: 1) { $0.cluster = nil }
        let address = cluster.machine(1).address
        let (frame, again) = try cluster.perform { loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            var writer = ByteWriter(capacity: 16)
            writer.write(APIKey.apiVersions.rawValue)
            writer.write(version)
            writer.write(Int32(7))
            // No client id, no tagged fields, and a body of an unknown layout.
            writer.write(Int16(-1))
            writer.write(UInt16(0xff))
            try await client.send(writer.finishContiguous())
            return (
                try await client.receive(), try await client.call(ApiVersionsRequest(), version: 2)
            )
        }
        // Correlation id, UNSUPPORTED_VERSION, one API: 18, versions 0 to 5.
        let expected = ByteSlice([0, 0, 0, 7, 0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 5] as [UInt8])
        expectEqual(frame, expected)
        expectEqual(again.errorCode, 0)
        let offered = SupportedAPIs.versionsWithoutTelemetry.map(\.0.rawValue)
        expectEqual(again.apiKeys.map(\.apiKey), offered.sorted())
    }

    @Test(arguments: [false, true])
    func `a client that expects another cluster or node must bootstrap again`(
        isProxy: Bool
    ) throws {
        let cluster = try NodeCluster(seed: 3) { $0.cluster?.proxiesProduces = isProxy }
        let own = try cluster.ask(DescribeClusterRequest(), version: 0).clusterId
        let cases: [(String?, Int32, ErrorCode)] = [
            (nil, -1, .none), (own, 1, .none), ("other", 1, .rebootstrapRequired),
            (own, 2, isProxy ? .none : .rebootstrapRequired),
            (own, -1, .invalidRequest), (nil, 1, .invalidRequest),
        ]
        for (clusterID, node, expected) in cases {
            var request = ApiVersionsRequest()
            (request.clientSoftwareName, request.clientSoftwareVersion) = ("test", "1")
            (request.clusterId, request.nodeId) = (clusterID, node)
            let response = try cluster.ask(request, version: 5, of: cluster.machine(1))
            expectEqual(response.errorCode, expected.rawValue, "\(clusterID ?? "none") \(node)")
            expectEqual(response.apiKeys.isEmpty, (expected != .none))
        }
    }

    @Test(arguments: [FeatureLevel.level3, .level4])
    func `Kafka's features follow the level, and an upgrade that has happened succeeds`(
        level: FeatureLevel
    ) throws {
        let cluster = try NodeCluster(1, seed: 4) {
            $0.cluster = nil
            $0.broker.maxFeatureLevel = level
        }
        func updates(_ feature: String, to version: Int16, type: Int8 = 1) throws -> Bool {
            var update = UpdateFeaturesRequest.FeatureUpdateKey()
            (update.feature, update.maxVersionLevel, update.upgradeType) = (feature, version, type)
            var request = UpdateFeaturesRequest()
            request.featureUpdates = [update]
            return try cluster.ask(request, version: 1).errorCode == 0
        }
        var request = ApiVersionsRequest()
        (request.clientSoftwareName, request.clientSoftwareVersion) = ("test", "1")
        let finalized = try cluster.ask(request, version: 4).finalizedFeatures.map {
            "\($0.name) \($0.maxVersionLevel)"
        }
        expectContains(finalized, "share.version \(level == .level4 ? 2 : 1)")
        expectContains(finalized, "metadata.version 29")
        expectTrue(try updates("share.version", to: 1) && updates("metadata.version", to: 29))
        try expectEqual(updates("share.version", to: 2), (level == .level4))
        try expectEqual(updates("share.version", to: 1, type: 2), (level == .level3))
        expectTrue(try !updates("share.version", to: 3) && !updates("metadata.version", to: 30))
    }

    @Test func `the name and version of the client's software are checked`() throws {
        let cluster = try NodeCluster(1, seed: 2) { $0.cluster = nil }
        let valid = ["a", "7", "librdkafka", "confluent-kafka-python", "2.16.0-rdkafka-2.16.0"]
        let invalid = ["", "-a", "a.", "my client", "my_client", "1.0+build", "é", "a\n"]
        for label in valid + invalid {
            for (name, version) in [(label, "1"), ("a", label)] {
                var request = ApiVersionsRequest()
                (request.clientSoftwareName, request.clientSoftwareVersion) = (name, version)
                let response = try cluster.ask(request, version: 3)
                let expected: ErrorCode = valid.contains(label) ? .none : .invalidRequest
                expectEqual(response.errorCode, expected.rawValue, "'\(label)'")
                expectEqual(response.apiKeys.isEmpty, (expected != .none))
            }
        }
    }
}
