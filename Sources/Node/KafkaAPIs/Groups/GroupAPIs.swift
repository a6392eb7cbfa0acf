import ClientWorkarounds
import ControlPlane
import RecordAPIs
import ShareDelivery

extension SupportedAPIs {
    static let groupAPIs: [API] = [
        API {
            ConsumerGroupHeartbeatHandler(
                groups: $0.groups,
                levels: $0.levels,
                authorizer: $0.metadata.authorizer
            )
        },
        API { $0.workarounds.forwarding(ConsumerGroupDescribeHandler(groups: $0.groups)) },
        API {
            StreamsGroupHeartbeatHandler(
                groups: $0.groups,
                levels: $0.levels,
                creations: .init(creator: $0.creator, quotas: $0.quotas, clock: $0.clock)
            )
        },
        API { StreamsGroupDescribeHandler(groups: $0.groups) },
        API {
            FindCoordinatorHandler(
                cache: $0.cache,
                groups: $0.groups,
                verifier: $0.verifier,
                levels: $0.levels,
                creator: $0.creator,
                isolation: $0.isolation,
                lookups: $0.workarounds.lookups
            )
        },
        API { ShareGroupHeartbeatHandler(groups: $0.groups, levels: $0.levels) },
        API { ShareGroupDescribeHandler(groups: $0.groups) },
        API {
            DescribeShareGroupOffsetsHandler(
                cache: $0.cache,
                groups: $0.groups,
                shareState: $0.shares.state
            )
        },
        API { AlterShareGroupOffsetsHandler(groups: $0.groups, levels: $0.levels) },
        API { DeleteShareGroupOffsetsHandler(groups: $0.groups) },
        API { ListGroupsHandler(groups: $0.groups) },
        API { $0.workarounds.forwarding(DescribeGroupsHandler(groups: $0.groups)) },
        API { $0.workarounds.forwarding(DeleteGroupsHandler(groups: $0.groups)) },
        API { JoinGroupHandler(cache: $0.cache, groups: $0.groups) },
        API { SyncGroupHandler(groups: $0.groups, assignments: $0.workarounds.assignments) },
        API { HeartbeatHandler(groups: $0.groups) },
        API { LeaveGroupHandler(groups: $0.groups) },
        API { $0.workarounds.forwarding(OffsetCommitHandler(cache: $0.cache, groups: $0.groups)) },
        API { $0.workarounds.forwarding(OffsetDeleteHandler(cache: $0.cache, groups: $0.groups)) },
        API {
            OffsetFetchHandler(
                cache: $0.cache,
                offsets: CommittedOffsets(
                    cache: $0.cache,
                    metadata: $0.metadata,
                    groups: $0.groups
                ),
                forwarder: $0.workarounds.forwarder
            )
        },
    ]
}
