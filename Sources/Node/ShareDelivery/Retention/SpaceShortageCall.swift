import Bytes
import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// A follower asks its leader to end the hold on jobs for which its disk lacks the space.
///
/// It is repeated at each check for as long as the shortage lasts, so a lost one does no harm.
struct SpaceShortageCall: NodeCallHandler {
    struct Request: Sendable, Equatable, BinaryCodable {
        let groupID: UInt64
        /// The jobs below this offset are to be removed.
        let before: Offset

        static let layout = Layout(
            Self.init,
            fields: Field(\.groupID),
            Field(
                \.before,
                as: Int64.layout.within(0..<ShareProgress.offsetLimit.rawValue).typed(
                    as: Offset.self
                )
            )
        )
    }

    private static let call = NodeCall(.spaceShortage, request: Request.layout, response: .nothing)
    /// How long the leader acts on one call.
    static let lifetime = Nanoseconds.seconds(5)

    /// By event loop.
    let shards: [QueueRetention]

    var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in accept(request) }]
    }

    private func accept(_ request: Request) {
        let retention = shards[Placement.loop(of: request.groupID, of: shards.count)]
        retention.loop.execute {
            retention.followerIsShort(of: request.groupID, before: request.before)
        }
    }

    /// Does nothing on the leader.
    static func send(for held: HeldJobs, _ context: ShareContext) {
        let localNode = context.localNode
        guard let leader = held.partition.knownLeader?.id, let calls = localNode.calls(),
            localNode.published.read({ $0.featureLevel >= .level4 })
        else { return }
        let request = Request(groupID: held.partition.groupID, before: held.shortBefore)
        Task(executorPreference: context.loop) {
            try? await calls.send(call, request, to: leader, within: .seconds(1))
        }
    }
}
