import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// Keeps changing topic settings, never to the same value twice; the last acknowledged value must
/// remain.
final class Configurer: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// Only the first key has an effect; each of the others is one more change that may be lost.
    private static let keys = ["retention.ms", "flush.ms", "flush.messages"]
    private struct Setting: Hashable {
        let topic: String
        let key: String
    }

    private let client: SimulatedClient
    private let pace: Int64
    private var last: Int64
    /// The value that was acknowledged last.
    private var acknowledged: [Setting: String] = [:]
    /// Values that were sent without a response; each may take effect at any later time.
    private var open: [Setting: Set<String>] = [:]
    private(set) var hasEnded = false

    private var world: ClusterWorld { client.world }

    init(in world: ClusterWorld) {
        client = SimulatedClient("configurer", in: world)
        last = world.retention
        pace = .milliseconds([200, 1_000, 4_000][client.generator.below(3)])
    }

    func run() async {
        while !world.areProducersEnding {
            await client.rest(upTo: pace)
            let topic = world.topics[client.generator.below(world.topics.count)].name
            last += 1
            let key = Self.keys[client.generator.below(Self.keys.count)]
            // A lower `flush.messages` would turn `write.caching` off permanently.
            let value = last + (key == "flush.messages" ? TopicWriteCaching.flushMessages : 0)
            await set("\(value)", of: Setting(topic: topic, key: key))
        }
        hasEnded = true
    }

    private func set(_ value: String, of setting: Setting) async {
        let request = IncrementalAlterConfigsRequest(.topic, setting.topic, [(setting.key, value)])
        let response = await client.ask(client.controller, request, version: 0, within: .seconds(3))
        if response?.responses.first?.errorCode == 0 {
            acknowledged[setting] = value
        } else {
            open[setting, default: []].insert(value)
        }
    }

    /// Describes an acknowledged setting that a node lacks; `nil` if none is lost.
    func loss(at node: SimulatedNode) -> String? {
        for topic in world.topics {
            for key in Self.keys {
                let setting = Setting(topic: topic.name, key: key)
                guard let known = node.image.topic(topic.name), let value = acknowledged[setting],
                    known.configs[key] != value
                else { continue }
                let found = known.configs[key] ?? "not set"
                if open[setting]?.contains(found) == true { continue }
                return
                    "\(key) of \(topic.name) is \(found) on node \(node.id); a response confirmed that"
                    + " it is \(value)"
            }
        }
        return nil
    }
}
