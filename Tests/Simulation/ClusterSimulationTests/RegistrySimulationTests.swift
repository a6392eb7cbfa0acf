import Broker
import JSONParsing
import KafkaHistory
import Platform
import Registry
import SchemaRegistry
import Simulator
import Synchronization
import TestSupport
import Testing

@testable import ClusterSimulation

extension ClusterSimulationTests {
    @Test func `the registry and a streams group go on although every leader is killed`() {
        var plan = ClusterPlan(seed: firstSeed(), faults: .kills)
        (plan.hasRegistry, plan.hasStreamsGroup) = (true, true)
        let outcome = ClusterRun.play(plan) { world, _ in
            world.record(.fault("a script of kills"))
            world.expect("tasks are assigned") { world.counts.tasks > 0 }
            for node in world.nodes {
                let before = world.counts.schemas
                world.expect("schemas are registered") { world.counts.schemas >= before + 5 }
                node.kill()
                node.start()
                world.expect("the node is back") { node.isUp }
            }
        }
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
    }

    @Test func `reads and small registrations go on while large comparisons stand still`() {
        var plan = ClusterPlan(seed: firstSeed(), faults: [])
        plan.hasRegistry = true
        let outcome = ClusterRun.play(plan) { world, _ in
            world.record(.fault("a script that holds up large comparisons"))
            world.expect("schemas are registered") { world.counts.schemas > 0 }
            let node = world.nodes[0]
            guard let service = node.node?.registry, let platform = node.platform else { return }
            let responses = Responses()
            func send(_ method: String, _ path: String, field: String? = nil, padding: Int = 0) {
                let text =
                    #"{"type":"record","name":"r","#
                    + String(repeating: " ", count: padding)
                    + #""fields":[{"name":"\#(field ?? "")","type":"int","default":0}]}"#
                let body = field == nil ? "" : ExactJSON.object([("schema", .string(text))]).text
                let segments = path.split(separator: "/").map(String.init)
                let request = RegistryRequest(method, segments, body: Array(body.utf8))
                Task(executorPreference: platform.loops[0]) {
                    do throws(RegistryError) {
                        _ = try await service.respond(to: request, as: RegistryCalls.caller)
                        responses.all.withLock { $0.append(request.segments[0]) }
                    } catch {
                        responses.all.withLock { $0.append(error.message) }
                    }
                }
            }
            func take(_ count: Int) -> [String] {
                world.expect("\(count) responses") { responses.all.withLock { $0.count >= count } }
                return responses.all.withLock { exchange(&$0, with: []) }
            }
            send("POST", "subjects/held/versions", field: "first")
            expectEqual(take(1), ["subjects"])
            platform.holdUp(workers: "compare-large", for: .seconds(sized(2, full: 10)))
            for number in 0..<9 {
                let path = "compatibility/subjects/held/versions"
                send("POST", path, field: "large\(number)", padding: SchemaJob.smallBytes)
            }
            expectEqual(take(1).first?.hasPrefix("8 requests already wait"), true)
            send("GET", "subjects")
            send("GET", "subjects/held/versions/1")
            send("POST", "subjects/held", field: "first", padding: SchemaJob.smallBytes)
            send("POST", "subjects/held/versions", field: "first")
            send("POST", "subjects/held/versions", field: "second")
            let small = [String](repeating: "subjects", count: 5)
            let large = [String](repeating: "compatibility", count: 8)
            expectEqual(take(5), small)
            let compared: [String] = take(8)
            expectEqual(compared, large)
        }
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
    }
}

private final class Responses: Sendable {
    /// The first segment of each successful request, or the error.
    let all = Mutex<[String]>([])
}
