import Bytes
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Lists a share group's first waiting jobs in a partition that this node leads.
package struct WaitingJobsCall: NodeCallHandler {
    package struct Request: Sendable, Equatable, BinaryCodable {
        let group: String
        let groupID: UInt64
        let limit: Int

        package init(group: String, groupID: UInt64, limit: Int) {
            self.group = group
            self.groupID = groupID
            self.limit = min(limit, maxJobs)
        }

        package static let layout = Layout(
            Self.init(group:groupID:limit:),
            fields: Field(\.group, as: .longText),
            Field(\.groupID),
            Field(\.limit, as: .uint16)
        )
    }

    package struct Response: Sendable, Equatable, BinaryCodable {
        package let error: ErrorCode
        package private(set) var jobs: [WaitingJob] = []

        package init(_ error: ErrorCode, jobs: [WaitingJob] = []) {
            self.error = error
            self.jobs = jobs
        }

        package static let layout = Layout(
            Self.init(_:jobs:),
            fields: Field(\.error, as: .anyErrorCode),
            Field(\.jobs, as: .repeated(WaitingJob.layout, limit: maxJobs))
        )
    }

    package static let call = NodeCall(
        .waitingJobs,
        request: Request.layout,
        response: Response.layout
    )
    package static let maxJobs = 500

    let shards: [ShareShard]

    package var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in await respond(to: request) }]
    }

    package func respond(to request: Request) async -> Response {
        await Self.list(request, on: shards[Placement.loop(of: request.groupID, of: shards.count)])
    }

    /// It starts no delivery: a group whose jobs can wait is in use on its leader anyway.
    private static func list(_ request: Request, on shard: isolated ShareShard) async -> Response {
        guard let led = try? shard.partition(ofGroup: request.groupID),
            await led.partition.confirmsLead()
        else { return Response(.notLeaderOrFollower) }
        do {
            let jobs = try await led[request.group]?.waitingJobs(limit: request.limit)
            return Response(.none, jobs: jobs ?? [])
        } catch {
            return Response(error.code)
        }
    }
}

extension WaitingJob.Reason: BinaryCodable {}

extension WaitingJob: BinaryCodable {
    package static let layout = Layout(
        Self.init(offset:due:deliveries:reason:),
        fields: Field(\.offset),
        Field(\.due, as: Int64.layout.orNegative.typed(as: ClusterTime.self)),
        Field(\.deliveries),
        Field(\.reason)
    )
}
