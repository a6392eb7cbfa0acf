import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import ObjectStorage
import Operations
import Platform
import Simulator
import Undo

/// Calls of some node's ``UndoService``; they enter below the HTTP server.
struct UndoCalls {
    struct Act: Sendable {
        let summary: ActSummary
        /// `nil` for an act of a group.
        let stored: UndoAct?
    }

    enum Outcome: Sendable {
        /// The cluster completes the undo by itself; `missing` is what its plan reported as
        /// missing.
        case begun(missing: [String])
        /// The undo may have begun anyway.
        case failed(String)
    }

    struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    private final class Response<Value>: @unchecked Sendable {
        // Unchecked: the simulation runs on one thread.
        var value: Value?
    }

    private static let timeout = Int64.seconds(8)
    /// How long a node waits for the end of an undo or a purge.
    private static let wait = Nanoseconds.milliseconds(500)

    let client: SimulatedClient

    private var world: ClusterWorld { client.world }

    /// Oldest first; `nil` without a complete list.
    func acts(of subject: ActSummary.Subject?) async -> [Act]? {
        await call { node -> [Act]? in
            let (acts, isComplete) = await node.undo.list(of: subject)
            let listed = acts.map { act in
                Act(summary: act, stored: Int64(act.id).flatMap { node.admin.image.undo[$0] })
            }
            return isComplete ? listed : nil
        } ?? nil
    }

    func undo(_ act: ActSummary, as name: String?, acceptingMissing: Bool) async -> Outcome {
        await call { [world] node -> Outcome in
            do throws(MetadataError) {
                let service = node.undo
                let plan = try await service.planUndo(of: act.subject, act: act.id, as: name)
                _ = try await service.undo(
                    plan,
                    acceptingMissing: acceptingMissing,
                    within: Self.wait
                )
                if !plan.missing.isEmpty, !acceptingMissing {
                    world.report(.wrongResponse, "act \(act.id) is undone although \(plan.missing)")
                }
                return .begun(missing: plan.missing)
            } catch {
                return .failed("\(error)")
            }
        } ?? .failed("no response")
    }

    /// Returns a description of the purge's progress.
    func purge(act id: String) async -> String {
        let progress = await attempt { node throws(MetadataError) in
            try await node.undo.purge(node.undo.planPurge(act: id), within: Self.wait)
        }
        return "\(progress)"
    }

    /// Deletes the entries of the quarantine that a purge says it waits for, as an operator would.
    func clearQuarantine(namedIn progress: String) {
        for node in world.nodes {
            let prefix = "node \(node.id): "
            for sentence in progress.split(separator: "\"") where sentence.hasPrefix(prefix) {
                let path = sentence.dropFirst(prefix.count).prefix { $0 != " " }
                guard path.hasPrefix("/data/quarantine/") else { continue }
                try? node.disk.removeTree(String(path))
            }
        }
    }

    /// A restored cluster erases nothing of its predecessor's until it has taken the bucket over.
    func takeOverBucket() async {
        guard world.origin != nil,
            world.bucket?.store.objects[Bucket.ownerKey(world.incarnation)] == nil
        else { return }
        _ = await call { await $0.admin.takeOverBucket() }
    }

    /// Returns once no act of a topic, or of any, is kept; the bytes may not be erased yet.
    func purgeAll(ofTopic name: String? = nil) async {
        while !world.isOver {
            let kept = world.nodes.flatMap(\.image.undo.all).filter {
                $0.state == .kept && $0.topic == name ?? $0.topic
            }
            guard let id = kept.first?.id else { return }
            _ = await purge(act: "\(id)")
            await client.pause(upTo: .milliseconds(50))
        }
    }

    func attempt<Value, Refusal>(
        _ body: @escaping @Sendable (Node) async throws(Refusal) -> Value
    ) async -> Result<Value, Failure> {
        await call { node -> Result<Value, Failure> in
            do { return .success(try await body(node)) } catch {
                return .failure(Failure(description: "\(error)"))
            }
        } ?? .failure(Failure(description: "no response"))
    }

    /// `nil` without a response: a call into a node that is killed never returns.
    func call<Value>(_ body: @escaping @Sendable (Node) async -> Value) async -> Value? {
        guard let machine = world.nodes.filter(\.isUp).randomElement(using: &client.generator),
            let node = machine.node, let loop = machine.platform?.loops[0]
        else { return nil }
        let (response, incarnation) = (Response<Value>(), machine.incarnation)
        let deadline = world.simulation.clock.now + Self.timeout
        Task(executorPreference: loop) { response.value = await body(node) }
        while response.value == nil, machine.incarnation == incarnation,
            world.simulation.clock.now < deadline
        {
            await client.loop.sleep(nanoseconds: .milliseconds(10))
        }
        return response.value
    }
}
