import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import NodeCore
import Platform

/// Repeats the checks of a start while the node runs; the program supplies it.
package protocol StartChecker: Sendable {
    /// Changes nothing; the result is unknown if it takes longer than `nanoseconds`.
    func check(within nanoseconds: Int64) async -> StartCheck
    /// Why no restarted node could connect to this one.
    var obstacleForPeers: String? { get }
}

/// Asks every node whether it could come back after a restart.
struct StartChecks: NodeCallHandler {
    private struct Report {
        let check: StartCheck
        var obstacleForPeers: String?
    }

    /// With a second for the network, it is within the admin port's deadline.
    private static let timeout = Int64.seconds(3)
    private static let result = Layout<StartCheck>(cases: [
        Case(1, .passed),
        Case(2, StartCheck.failed) { if case .failed(let reason) = $0 { reason } else { nil } },
        Case(3, StartCheck.unknown) { if case .unknown(let reason) = $0 { reason } else { nil } },
    ])
    private static let call = NodeCall(
        .startCheck,
        request: .nothing,
        response: Layout(
            Report.init(check:obstacleForPeers:),
            fields: Field(\.check, as: result),
            Field(\.obstacleForPeers)
        )
    )

    let cluster: ClusterState
    /// `nil` in a node that was not started from files.
    let checker: (any StartChecker)?

    var routes: [any NodeCallRoute] { [Self.call.route { _, _ in await ownReport() }] }

    func all() async -> [Int32: StartCheck] {
        let reports = await cluster.loop.mapInTasks(cluster.nodeIDs) { [self] id in
            (id: id, report: await report(of: id))
        }
        var checks: [Int32: StartCheck] = [:]
        for (id, report) in reports {
            checks[id] = report.check
            if case .failed = report.check { continue }
            for peer in reports where peer.id != id {
                guard let obstacle = peer.report.obstacleForPeers else { continue }
                checks[id] = .failed(reason: "on node \(peer.id), \(obstacle)")
                break
            }
        }
        return checks
    }

    private func report(of id: Int32) async -> Report {
        guard id != cluster.nodeID, let network = cluster.network else { return await ownReport() }
        guard cluster.isLive(id) else { return Report(check: .unknown(reason: "it is down")) }
        guard cluster.image.featureLevel >= .level5 else {
            return Report(
                check: .unknown(reason: "below feature level 5, only its own admin port checks it")
            )
        }
        let report = try? await network.send(
            Self.call,
            (),
            to: id,
            within: Self.timeout + .seconds(1)
        )
        return report ?? Report(check: .unknown(reason: "it did not respond"))
    }

    private func ownReport() async -> Report {
        guard let checker else { return Report(check: .unknown(reason: "it has no files")) }
        return Report(
            check: await checker.check(within: Self.timeout),
            obstacleForPeers: checker.obstacleForPeers
        )
    }
}
