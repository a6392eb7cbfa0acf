import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft

/// `auto.replace.empty.disk`: a node that starts empty has its old directory given up.
package struct EmptyDiskReplacement {
    private static let pause = Nanoseconds.milliseconds(500)

    let formation: ClusterFormation
    let startup: StartupProgress
    let loop: EventLoop

    package init(formation: ClusterFormation, startup: StartupProgress, loop: EventLoop) {
        self.formation = formation
        self.startup = startup
        self.loop = loop
    }

    private var network: ClusterNetwork { formation.network }

    /// Like ``ClusterFormation/introduce()``, but waits for as long as the old directory is needed.
    package func introduce() async throws(NodeError) -> (
        beginning: PartitionBeginning, votedUpTo: Term
    ) {
        let waiting = LastingCondition(clock: loop.clock)
        while true {
            do {
                return try await formation.introduce()
            } catch {
                guard case .logLost(_, let directory) = error else { throw error }
                if let reason = await request(givingUp: directory) {
                    let text =
                        "the data directory is empty, and cannot replace the old one yet: \(reason)."
                        + " Start the node with the old one, or see `chronik cluster replace \(network.nodeID)`"
                    startup.enter(.replacingDisk(text))
                    waiting.holds(because: reason) { Logger("cluster").warning(text) }
                }
                await loop.sleep(for: Self.pause)
            }
        }
    }

    private func request(givingUp directory: KafkaUUID) async -> String? {
        let address = BrokerEndpoint(host: network.advertised.host, port: network.advertised.port)
        let request = EmptyDiskApproval.Request(
            node: network.nodeID,
            directory: directory,
            address: "\(address)"
        )
        for node in network.nodeIDs where node != network.nodeID {
            let refusal = try? await network.send(
                EmptyDiskApproval.call,
                request,
                to: node,
                within: .seconds(10)
            )
            if let refusal { return refusal.isEmpty ? nil : refusal }
        }
        return "no node of release 0.3.0 or later responds"
    }
}

/// Gives up the old directory for an ``EmptyDiskReplacement``, if the other nodes have all its
/// data.
package struct EmptyDiskApproval: NodeCallHandler {
    struct Request: BinaryCodable {
        let node: NodeID
        /// The id of the old directory.
        let directory: KafkaUUID
        /// The node's Raft address.
        let address: String

        static let layout = Layout(
            Self.init,
            fields: Field(\.node),
            Field(\.directory),
            Field(\.address, as: .shortText)
        ).ignoringTrailingBytes
    }

    /// The response is the reason for a refusal, or empty.
    static let call = NodeCall(.replaceEmptyDisk, request: Request.layout, response: .lossyText)

    let cluster: ClusterState
    let worker: Worker

    package init(cluster: ClusterState, worker: Worker) {
        self.cluster = cluster
        self.worker = worker
    }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in await respond(to: request) }]
    }

    private func respond(to request: Request) async -> String? {
        guard let image = try? await cluster.metadata.linearizableImage() else { return nil }
        if let reason = await obstacle(to: request.node, at: request.address, in: image) {
            return reason
        }
        do {
            let command = MetadataCommand(
                .replaceBroker(id: request.node, directoryID: request.directory)
            )
            try await cluster.metadata.write(command).requireDone()
            return ""
        } catch {
            return error.message
        }
    }

    /// Returns why the old directory may hold data that no other node has.
    ///
    /// The reason reaches `/readyz`, which needs no credentials, so it names no topic.
    private func obstacle(
        to node: NodeID,
        at address: String,
        in image: MetadataImage
    ) async -> String? {
        guard image.featureLevel >= .level3 else { return "that needs feature level 3" }
        guard let known = image.broker(node), "\(known.registration.raft)" == address else {
            return "node \(node) is registered at another address"
        }
        guard known.isFenced else { return "node \(node) still counts as alive" }
        let groups = await worker.run {
            image.topics.allGroups.filter {
                image.partition(ofGroup: $0)?.assignment.isHosted(on: node) == true
            }
        }
        let survey = await ReplicaSurvey(of: groups, in: image, by: cluster)
        let needed = await worker.run {
            groups.filter {
                survey.hasDamage(in: $0)
                    || (survey.plan(for: $0)?.verdict ?? .complete) != .complete
            }
        }
        guard !needed.isEmpty else { return nil }
        let kept = needed.count(where: image.topics.isKept(group:))
        return "\(needed.count) of its partitions may not be complete on the other nodes"
            + (kept == 0 ? "" : " (\(kept) are kept for undo, and go with `chronik undo purge`)")
    }
}
