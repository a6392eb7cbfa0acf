import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import ClusterMetadata

/// The topic keys of tiered storage, and the rules between them.
struct TieringConfigurationTests {
    private static let enable = "remote.storage.enable"

    private struct Cluster {
        var controller: MetadataController

        init(
            hasStore: Bool = true,
            defaults: [String: String] = [:],
            at level: FeatureLevel = .level2
        ) {
            var image = MetadataImage()
            image.replay(.featureLevel(level))
            controller = MetadataController(
                settings: .init(nodeID: 1, brokerConfigs: defaults, hasObjectStore: hasStore),
                committed: image
            )
        }

        /// The refusal's message; empty if there is none.
        mutating func create(_ name: String, _ configs: [String: String]) -> String {
            let topic = NewTopic(name: name, configs: configs.map { ($0, $1) })
            let id = KafkaUUID(high: 1, low: UInt64(controller.decided.topicCount + 1))
            do { _ = try controller.createTopic(topic, id: id) } catch { return error.message }
            return ""
        }

        mutating func alter(_ name: String, _ configs: [String: String?]) -> String {
            let changes = configs.map { key, value in
                (key, value.map(MetadataController.ConfigChange.set) ?? .delete)
            }
            do {
                _ = try controller.alterTopicConfigs(name, changes, validateOnly: false)
            } catch {
                return error.message
            }
            return ""
        }
    }

    private static func tiering(
        _ topic: [String: String],
        broker: [String: String] = [:]
    ) -> TopicTiering {
        ConfigurationLookup(topic: topic, dynamicBroker: broker, staticBroker: [:]).effective
            .tiering
    }

    @Test func `without an object store it cannot be switched on`() {
        var cluster = Cluster(hasStore: false)
        expectContains(cluster.create("t", [Self.enable: "true"]), "object.store.url")
        expectEqual(cluster.create("t", [Self.enable: "false"]), "")
        expectContains(cluster.alter("t", [Self.enable: "TRUE"]), "object.store.url")
        let error = #expect(throws: MetadataError.self) {
            try cluster.controller.alterBrokerConfigs(
                [("log.remote.storage.enable", .set("true"))],
                validateOnly: false
            )
        }
        expectEqual(error?.message.contains("object.store.url"), true)
    }

    @Test func `the broker's own topics are never tiered`() {
        var cluster = Cluster(defaults: ["log.remote.storage.enable": "true"])
        expectEqual(cluster.create("__consumer_offsets", [:]), "")
        expectContains(cluster.alter("__consumer_offsets", [Self.enable: "true"]), "never tiered")
        expectEqual(cluster.alter("__consumer_offsets", [Self.enable: "false"]), "")
    }

    @Test(arguments: ["bytes", "ms"])
    func `a local limit lies within the whole log's`(unit: String) {
        let (local, total) = ("local.retention.\(unit)", "retention.\(unit)")
        var cluster = Cluster()
        expectEqual(cluster.create("t", [Self.enable: "true", total: "100", local: "100"]), "")
        #expect(cluster.alter("t", [local: "101"]).hasPrefix(local))
        #expect(cluster.alter("t", [local: "-1"]).hasPrefix(local))
        #expect(cluster.alter("t", [total: "99"]).hasPrefix(local))
        expectEqual(cluster.alter("t", [total: "-1", local: "-1"]), "")
        expectEqual(cluster.alter("t", [local: "5"]), "")
        expectContains(cluster.alter("t", ["remote.log.copy.disable": "true"]), "must be -2")
        expectEqual(cluster.alter("t", ["remote.log.copy.disable": "true", local: "-2"]), "")
        expectEqual(cluster.create("untiered", [total: "1", local: "2"]), "")
    }

    @Test func `an inherited local limit refuses no topic`() {
        var cluster = Cluster(defaults: [
            "log.remote.storage.enable": "true", "log.local.retention.ms": "3600000",
        ])
        expectEqual(cluster.create("t", ["retention.ms": "1000"]), "")
    }

    @Test(arguments: [[:], ["log.remote.storage.enable": "true"]])
    func `switching it off needs the consent to delete`(defaults: [String: String]) {
        var cluster = Cluster(defaults: defaults)
        expectEqual(cluster.create("t", defaults.isEmpty ? [Self.enable: "true"] : [:]), "")
        expectContains(
            cluster.alter("t", [Self.enable: "false"]),
            "remote.log.delete.on.disable=true"
        )
        if defaults.isEmpty { #expect(cluster.alter("t", [Self.enable: nil]) != "") }
        expectEqual(
            cluster.alter("t", [Self.enable: "false", "remote.log.delete.on.disable": "true"]),
            ""
        )
    }

    @Test func `only a topic's own values delete its remote records`() {
        let consent = ["remote.log.delete.on.disable": "true"]
        let on = ["log.remote.storage.enable": "true"]
        expectEqual(Self.tiering(consent, broker: on).mode, .uploading)
        expectEqual(Self.tiering(consent, broker: [:]).mode, .notUploading)
        expectEqual(Self.tiering([Self.enable: "false"], broker: on).mode, .notUploading)
        expectEqual(
            Self.tiering(["remote.log.copy.disable": "true"], broker: on).mode,
            .notUploading
        )
        let off = consent.merging([Self.enable: "false"]) { $1 }
        expectEqual(Self.tiering(off, broker: on).mode, .deletingRemote)
    }

    @Test(arguments: ["bytes", "ms"])
    func `a copy lag needs level 4, and stays within local retention`(unit: String) {
        let (lag, local) = ("remote.copy.lag.\(unit)", "local.retention.\(unit)")
        let topic = [Self.enable: "true", "retention.\(unit)": "100", lag: "100"]
        var held = Cluster(at: .level3)
        expectContains(held.create("t", topic), "needs level 4")
        var cluster = Cluster(at: .level4)
        expectEqual(cluster.create("t", topic), "")
        #expect(cluster.alter("t", [lag: "101"]).hasPrefix(lag))
        #expect(cluster.alter("t", [lag: "-2"]).hasPrefix(lag))
        #expect(cluster.alter("t", [local: "99"]).hasPrefix(lag))
        expectEqual(cluster.alter("t", [local: "99", lag: "-1"]), "")
    }

    @Test func `a copy lag of 0 waits for nothing, and one of -1 for local retention`() {
        let (bytes, milliseconds) = ("remote.copy.lag.bytes", "remote.copy.lag.ms")
        expectNil(Self.tiering([bytes: "5"]).copyLag)
        expectNil(Self.tiering([bytes: "0", milliseconds: "5"]).copyLag)
        let local = ["local.retention.ms": "9"]
        for inherited in ["-1", "10"] {
            let lag = Self.tiering(local, broker: ["log." + milliseconds: inherited]).copyLag
            expectEqual(lag, .init(bytes: -1, milliseconds: 9))
        }
    }

    @Test func `a local limit of -2 is the whole log's`() {
        let tiering = Self.tiering(["retention.bytes": "-7", "retention.ms": "9"])
        expectEqual(tiering.localBytes, -1)
        expectEqual(tiering.localMilliseconds, 9)
        expectEqual(Self.tiering([:], broker: ["log.local.retention.bytes": "0"]).localBytes, 0)
    }
}
