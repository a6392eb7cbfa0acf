import Bytes
import ControlPlane
import KafkaServer
import NodeCore
import Platform

/// Reports this node's recent load, errors and traffic to the console of any node.
package final class ConsoleService: NodeCallHandler {
    static let activityCall = NodeCall(
        .nodeActivity,
        request: .nothing,
        response: NodeActivity.layout
    )
    static let errorsCall = NodeCall(.recentErrors, request: .nothing, response: ErrorSample.list)
    static let trafficCall = NodeCall(
        .trafficRates,
        request: .nothing,
        response: BilledTraffic.layout
    )

    package let activity: ActivityRecorder
    let history: ClusterHistory

    package init(
        router: RequestRouter,
        server: SocketServer,
        statistics: ClusterStatistics,
        history: ClusterHistory,
        cluster: ClusterState,
        metrics: MetricsRegistry
    ) {
        self.history = history
        activity = ActivityRecorder(
            router: router,
            server: server,
            statistics: statistics,
            history: history,
            cluster: cluster,
            metrics: metrics
        )
    }

    package var routes: [any NodeCallRoute] {
        [
            Self.activityCall.route { _, _ in await self.activity.current() },
            Self.errorsCall.route { _, _ in self.activity.recentErrors },
            Self.trafficCall.route { _, _ in self.activity.trafficRates },
        ]
    }
}
