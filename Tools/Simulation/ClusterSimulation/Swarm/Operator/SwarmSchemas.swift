import Broker
import JSONParsing
import KafkaHistory
import Registry
import SchemaRegistry

/// The schemas that the producer's records name, and against which their topics validate them.
struct SwarmSchemas {
    let site: SwarmSite

    /// Registers a new version for all topics.
    func evolve() async throws(Abandoned) {
        guard site.plan.has(.schemas) else { return }
        let field = #"{"name":"f\#(site.swarm.schemas.count)","type":"int","default":0}"#
        let text = #"{"type":"record","name":"r","fields":[\#(field)]}"#
        let body = Array(ExactJSON.object([("schema", .string(text))]).text.utf8)
        var id = 0
        for topic in site.plan.topics {
            let path = ["subjects", "\(topic)-value", "versions"]
            id = try await site.obtain("registering a schema") {
                await send(RegistryRequest("POST", path, body: body))?["id"].flatMap {
                    Int($0.text)
                }
            }
        }
        if let other = site.swarm.schemas.updateValue(text, forKey: id) {
            throw site.fail(.twoSchemas, "id \(id) names \(other) and \(text)")
        }
    }

    func check() async throws(Abandoned) {
        for (id, text) in site.swarm.schemas.sorted(by: { $0.key < $1.key }) {
            try await site.eventually(.schemaChangeLost) {
                let found = await send(RegistryRequest("GET", ["schemas", "ids", "\(id)"]))
                return found?["schema"]?.stringValue == text
                    ? nil : "id \(id) names \(found?.text ?? "nothing")"
            }
        }
    }

    private func send(_ request: RegistryRequest) async -> ExactJSON? {
        await site.calls.call {
            try? await $0.registry.respond(to: request, as: RegistryCalls.caller)
        } ?? nil
    }
}
