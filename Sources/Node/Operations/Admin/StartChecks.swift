import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import Platform

/// Repeats the checks of a start while the node runs; the program supplies it.
package protocol StartChecker: Sendable {
    /// Changes nothing; the result is unknown if it takes longer than `nanoseconds`.
    ///
    /// Only a cluster that began at level 6 needs the keytabs that no setting asks for.
    func report(within nanoseconds: Nanoseconds, beganAtLevel6: Bool) async -> StartReport
    /// False if a node with these authorities is sure to refuse the chain; verifies signatures.
    func isTrusted(_ chain: ByteSlice, by authorities: ByteSlice) -> Bool
}

/// Asks every node whether it could come back after a restart.
struct StartChecks: NodeCallHandler {
    /// With a second for the network, it is within the admin port's deadline.
    private static let timeout = Nanoseconds.seconds(3)
    private static let call = NodeCall(.startCheck, request: .nothing, response: StartReport.layout)

    let cluster: ClusterState
    /// `nil` in a node that was not started from files.
    let checker: (any StartChecker)?
    let worker: Worker

    var routes: [any NodeCallRoute] { [Self.call.route { _, _ in await ownReport() }] }

    func all() async -> [NodeID: StartCheck] {
        let reports = await cluster.loop.mapInTasks(cluster.nodeIDs) { [self] id in
            (id: id, report: await report(of: id))
        }
        return await worker.run { [checker] in Self.compare(reports, checker) }
    }

    /// Fails the checks of the nodes that could not connect to a peer.
    private static func compare(
        _ reports: [(id: NodeID, report: StartReport)],
        _ checker: (any StartChecker)?
    ) -> [NodeID: StartCheck] {
        // Most nodes have the same authorities, so each chain is verified about once.
        var verdicts: [[[UInt8]]: Bool] = [:]
        func trusts(_ node: StartReport.Certificates?, _ other: StartReport.Certificates?) -> Bool {
            guard let checker, let node, let other else { return true }
            let key = [other.chain.array, node.authorities.array]
            let verdict = verdicts[key] ?? checker.isTrusted(other.chain, by: node.authorities)
            verdicts[key] = verdict
            return verdict
        }
        func obstacle(for own: StartReport, at id: NodeID, _ peer: StartReport) -> String? {
            let remedy = "let all nodes trust both authorities until each has its new certificate"
            return if let obstacle = peer.obstacleForPeers {
                "on node \(id), \(obstacle)"
            } else if !trusts(peer.running, own.next) {
                "node \(id) does not trust its certificate; \(remedy)"
            } else if !trusts(own.next, peer.running) {
                "it would not trust the certificate of node \(id); \(remedy)"
            } else {
                nil
            }
        }
        var checks: [NodeID: StartCheck] = [:]
        for (id, report) in reports {
            checks[id] = report.check
            if case .failed = report.check { continue }
            for peer in reports where peer.id != id {
                guard let reason = obstacle(for: report, at: peer.id, peer.report) else { continue }
                checks[id] = .failed(reason: reason)
                break
            }
        }
        return checks
    }

    private func report(of id: NodeID) async -> StartReport {
        guard id != cluster.nodeID, let network = cluster.network else { return await ownReport() }
        guard cluster.isLive(id) else { return StartReport(.unknown(reason: "it is down")) }
        guard cluster.image.featureLevel >= .level5 else {
            return StartReport(
                .unknown(reason: "below feature level 5, only its own admin port checks it")
            )
        }
        let report = try? await network.send(
            Self.call,
            (),
            to: id,
            within: Self.timeout + .seconds(1)
        )
        return report ?? StartReport(.unknown(reason: "it did not respond"))
    }

    private func ownReport() async -> StartReport {
        await checker?.report(within: Self.timeout, beganAtLevel6: cluster.image.beganAtLevel6)
            ?? StartReport(.unknown(reason: "it has no files"))
    }
}
