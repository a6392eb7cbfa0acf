import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaProtocol
import NodeCore
import Platform

/// Reads and changes, for a link, the positions of the groups that this node coordinates.
///
/// An exact read and an import first bring the node's metadata up to date. So once the last step of
/// a promotion has read a group, no import of a round is accepted for it any more.
package struct MirroredPositionServer: NodeCallHandler {
    static let readCall = NodeCall(
        .readMirroredPositions,
        request: PositionQuery.layout,
        response: ShardPositions.layout
    )
    static let changeCall = NodeCall(
        .changeMirroredPositions,
        request: PositionImport.layout,
        response: .results(.anyErrorCode)
    )
    /// A response ends with the shard that exceeds this size.
    private static let maxResponseBytes = 4 << 20

    let cluster: ClusterState
    let groups: GroupService
    let topics: any OnDemandTopics

    package init(cluster: ClusterState, groups: GroupService, topics: any OnDemandTopics) {
        self.cluster = cluster
        self.groups = groups
        self.topics = topics
    }

    package var routes: [any NodeCallRoute] {
        [
            Self.readCall.route { query, _ in await read(query) },
            Self.changeCall.route { request, _ in await perform(request) },
        ]
    }

    /// Leaves out the shards that cannot be read now, which the caller reports as unread.
    func read(_ query: PositionQuery) async -> ShardPositions {
        var (response, bytes) = (ShardPositions(), 0)
        let image = query.isExact ? try? await cluster.metadata.linearizableImage() : cluster.image
        guard let filter = image?.links[query.linkID]?.groups else { return response }
        let (topics, wanted) = (Set(query.topics), Set(query.shards))
        let leaders = await groups.currentLeaders().filter { wanted.contains($0.partition) }
        let usable = await cluster.loop.concurrently(leaders, limit: 256) { leader in
            query.isExact ? await Self.awaitCommits(at: leader) : true
        }
        for (leader, isUsable) in zip(leaders, usable)
        where isUsable && bytes < Self.maxResponseBytes {
            let found = await leader.read {
                FollowedOffsets($0).groups(on: topics, where: filter.matches)
            }
            guard let found else { continue }
            response.shards.append(leader.partition)
            for (id, group) in found {
                response.groups[id] = group
                bytes += group.positions.values.reduce(id.utf8.count) {
                    $0 + 32 + $1.metadata.utf8.count
                }
            }
        }
        return response
    }

    /// Waits for the offset commits in flight; returns whether a majority still confirms the leader.
    private static func awaitCommits(at leader: CoordinatorLeader<GroupDriver>) async -> Bool {
        for group in await leader.read({ FollowedOffsets($0).busyGroups }) ?? [] {
            _ = await leader.request { shard, token, _ in
                shard.awaitCommits(of: group, token: token)
            }
        }
        return await leader.isConfirmed()
    }

    /// A code for each update.
    func perform(_ request: PositionImport) async -> [ErrorCode] {
        guard let link = try? await cluster.metadata.linearizableImage().links[request.linkID]
        else { return request.updates.map { _ in .coordinatorNotAvailable } }
        let requester = Requester(principal: "link:\(link.name)")
        return await cluster.loop.concurrently(request.updates, limit: 256) { update in
            let reply = await groups.request(key: update.group) { shard, token, now in
                guard request.isDue(update, in: cluster.published.current) else {
                    var effects = GroupEffects()
                    effects.replies.append((token, .followed(.invalidUpdateVersion)))
                    return effects
                }
                return FollowedOffsets(shard).apply(update, by: requester, token: token, now: now)
            }
            guard case .followed(let code) = reply else { return .notCoordinator }
            return code
        }
    }
}
