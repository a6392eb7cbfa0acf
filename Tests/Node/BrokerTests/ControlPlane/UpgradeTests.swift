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
@testable import RecordAPIs

/// The feature level of whole nodes: finalized, held back, shown and enforced.
struct UpgradeTests {
    private static func heldCluster(_ count: Int = 3, seed: UInt64) throws -> NodeCluster {
        try NodeCluster(count, seed: seed) { $0.broker.maxFeatureLevel = .initial }
    }

    private static func restart(_ machine: Machine, with level: FeatureLevel) throws {
        try machine.stop()
        machine.support(level)
        machine.start()
        try machine.waitReady()
    }

    private static func properties(of machine: Machine) -> [Substring] {
        String(decoding: machine.disk.contents("/data/meta.properties"), as: UTF8.self)
            .split(separator: "\n")
    }

    private static func update(
        _ cluster: NodeCluster,
        to level: Int16,
        of feature: String = "chronik.version",
        type: Int8 = 1,
        version: Int16 = 1
    ) throws -> UpdateFeaturesResponse {
        var update = UpdateFeaturesRequest.FeatureUpdateKey()
        update.feature = feature
        update.maxVersionLevel = level
        update.upgradeType = type
        var request = UpdateFeaturesRequest()
        request.featureUpdates = [update]
        return try cluster.ask(request, version: version)
    }

    @Test(arguments: sized([1], full: [1, 2, 3, 4]) as [UInt64])
    func `no node of a new cluster serves below the newest level`(seed: UInt64) throws {
        let cluster = try NodeCluster(seed: seed, starts: false)
        for machine in cluster.machines { machine.start() }
        var lowest = FeatureLevel.newest
        let areUp = cluster.simulation.run(for: .seconds(60)) {
            for machine in cluster.up { lowest = min(lowest, machine.image.featureLevel) }
            return cluster.up.count == 3
        }
        expectTrue(areUp)
        expectTrue(lowest == .newest)
    }

    @Test func `a standalone node keeps the old format until its limit is lifted`() throws {
        let cluster = try NodeCluster(1, seed: 1) {
            $0.cluster = nil
            $0.broker.maxFeatureLevel = .initial
        }
        let machine = cluster.machine(1)
        expectEqual(machine.image.featureLevel, .initial)
        expectContains(Self.properties(of: machine), "version=1")
        try Self.restart(machine, with: .newest)
        expectEqual(machine.image.featureLevel, .newest)
        expectContains(Self.properties(of: machine), "version=2")
        let refusal = #expect(throws: NodeError.self) {
            try Self.restart(machine, with: .initial)
        }
        expectEqual(
            refusal?.description.hasPrefix("feature level 6 is finalized, but node 1"),
            true
        )
    }

    @Test(arguments: sized([1], full: [1, 2, 3]) as [UInt64])
    func `the level rises after the last upgrade, also when one was taken back`(seed: UInt64) throws
    {
        let cluster = try Self.heldCluster(seed: seed)
        let steps: [(NodeID, FeatureLevel)] = [
            (1, .newest), (2, .newest), (1, .initial), (3, .newest),
        ]
        for (id, level) in steps {
            try Self.restart(cluster.machine(id), with: level)
            _ = cluster.simulation.run(for: .seconds(3))
            expectTrue(cluster.machines.allSatisfy { $0.image.featureLevel == .initial })
        }
        try Self.restart(cluster.machine(1), with: .newest)
        try cluster.eventually("every directory is marked") {
            cluster.machines.allSatisfy { Self.properties(of: $0).contains("feature.level=6") }
        }
        expectTrue(cluster.machines.allSatisfy { $0.image.featureLevel == .newest })
    }

    @Test func `an upgraded node that is down holds the level until it is back`() throws {
        let cluster = try Self.heldCluster(5, seed: 4)
        for id: NodeID in [1, 2, 3, 4] { try Self.restart(cluster.machine(id), with: .newest) }
        cluster.machine(4).kill()
        try cluster.eventually("it is fenced") { cluster.up[0].image.broker(4)?.isFenced == true }
        try Self.restart(cluster.machine(5), with: .newest)
        _ = cluster.simulation.run(for: .seconds(5))
        expectTrue(cluster.up.allSatisfy { $0.image.featureLevel == .initial })
        try expectEqual(Self.update(cluster, to: 2).errorMessage?.contains("node 4 is down"), true)
        cluster.machine(4).start()
        try cluster.eventually("it is finalized") { cluster.up[0].image.featureLevel == .newest }
    }

    @Test func `a new node below the finalized level is refused`() throws {
        let cluster = try NodeCluster(5, seed: 5, starts: false)
        for id: NodeID in [1, 2, 3, 4] { cluster.machine(id).start() }
        for id: NodeID in [1, 2, 3, 4] { try cluster.machine(id).waitReady() }
        let late = cluster.machine(5)
        late.support(.initial)
        late.start()
        let refusal = #expect(throws: NodeError.self) { try late.waitReady() }
        expectEqual(refusal?.description.contains("node 5 supports only 1"), true)
        expectNil(cluster.machine(1).image.broker(5))
    }

    @Test func `a node that is added below the finalized level is refused at once`() throws {
        let cluster = try NodeCluster(4, seed: 9, starts: false)
        let (initialVoters, added) = (cluster.machines.prefix(3), cluster.machine(4))
        for machine in initialVoters {
            machine.configure(nodes: 3)
            machine.start()
        }
        for machine in initialVoters { try machine.waitReady() }
        for machine in initialVoters {
            machine.configure(nodes: 4)
            try Self.restart(machine, with: .newest)
        }
        added.support(.initial)
        added.start()
        try cluster.eventually("it is refused", seconds: 10) { added.failure != nil }
        expectEqual(added.failure.map { "\($0)" }?.contains("node 4 supports only 1"), true)
    }

    @Test func `the level survives a log that begins with a snapshot`() throws {
        let cluster = try NodeCluster(seed: 6, metadataSnapshotRecords: 20)
        for number in 0..<15 {
            try cluster.createTopic("brief-\(number)", on: [[1, 2]])
            try cluster.deleteTopic("brief-\(number)")
        }
        expectTrue(try cluster.metadataLog(on: cluster.machine(1)).start > 0)
        for machine in cluster.machines { try machine.stop() }
        // With node 3 down the level could not be finalized a second time.
        for id: NodeID in [1, 2] { cluster.machine(id).start() }
        for id: NodeID in [1, 2] { try cluster.machine(id).waitReady() }
        expectEqual(cluster.up.map(\.image.featureLevel), [.newest, .newest])
    }

    @Test func `ApiVersions and UpdateFeatures show the level before and after`() throws {
        let cluster = try Self.heldCluster(seed: 7)
        func shown(by id: NodeID) throws -> [Int64] {
            var request = ApiVersionsRequest()
            (request.clientSoftwareName, request.clientSoftwareVersion) = ("test", "1")
            let response = try cluster.ask(request, version: 3, of: cluster.machine(id))
            let supported = try unwrap(response.supportedFeatures.first)
            let finalized = try unwrap(response.finalizedFeatures.first)
            expectEqual([supported.name, finalized.name], ["chronik.version", "chronik.version"])
            let levels = [supported.minVersion, supported.maxVersion, finalized.maxVersionLevel]
            return levels.map { Int64($0) } + [response.finalizedFeaturesEpoch]
        }
        for id: NodeID in [1, 2] { try Self.restart(cluster.machine(id), with: .newest) }
        try expectEqual(shown(by: 1), [1, 6, 1, 0])
        try expectEqual(shown(by: 3), [1, 1, 1, 0])
        try expectEqual(Self.update(cluster, to: 1).errorCode, 0)
        let early = try Self.update(cluster, to: 2)
        expectEqual(early.errorCode, ErrorCode.invalidUpdateVersion.rawValue)
        expectEqual(early.results, [])
        expectEqual(early.errorMessage?.contains("node 3 supports only level 1"), true)
        try Self.restart(cluster.machine(3), with: .newest)
        for version: Int16 in 0...2 {
            let done = try Self.update(cluster, to: 6, version: version)
            expectEqual(done.errorCode, 0)
            expectNil(done.errorMessage)
            expectEqual(done.results.map(\.feature), (version < 2 ? ["chronik.version"] : []))
        }
        try expectEqual(shown(by: 1), [1, 6, 6, 5])
    }

    @Test func `UpdateFeatures refuses downgrades and what it does not know`() throws {
        let cluster = try NodeCluster(seed: 8)
        let refused = [
            try Self.update(cluster, to: 1), try Self.update(cluster, to: 1, type: 3),
            try Self.update(cluster, to: 0, type: 2), try Self.update(cluster, to: -1),
            try Self.update(cluster, to: 7), try Self.update(cluster, to: 6, type: 0),
            try Self.update(cluster, to: 2, of: "metadata.version"),
            try Self.update(cluster, to: 2, of: String(repeating: "n", count: 32_767)),
        ]
        expectTrue(refused.allSatisfy { $0.errorCode == ErrorCode.invalidUpdateVersion.rawValue })
        expectEqual(cluster.machine(1).image.featureLevel, .newest)
    }
}
