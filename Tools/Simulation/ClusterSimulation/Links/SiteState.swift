import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Security

/// Reads what a cut-over must carry from one cluster, without the link's own comparison.
struct SiteState {
    private let image: MetadataImage
    private let plan: LinkPlan
    private var state = CarriedState()

    /// `topics` are the source's own, or their mirrors; `ignored` are the ACLs of a fence.
    static func read(
        _ site: LinkSite,
        of plan: LinkPlan,
        topics: [MetadataImage.Topic],
        ignoring ignored: Set<AclBinding> = []
    ) async -> CarriedState {
        var reading = SiteState(image: site.image ?? MetadataImage(), plan: plan)
        let reader = SiteReader("auditor", in: site.world)
        for topic in topics { reading.add(topic) }
        reading.addRules(ignoring: ignored)
        await reading.addPositions(by: reader)
        guard let shares = site.world.shares else { return reading.state }
        for group in shares.groups.map(\.rules.group) + [LinkPlan.idleShareGroup] {
            reading.addConfigs(of: group)
            await reading.addStartOffsets(of: group, count: shares.queuePartitions, by: reader)
        }
        return reading.state
    }

    private mutating func set(
        _ kind: StateKind,
        _ name: String,
        _ aspect: String,
        _ value: CarriedState.Value
    ) {
        state.values[.init("\(kind.rawValue):\(name)", aspect)] = value
    }

    private mutating func add(_ topic: MetadataImage.Topic) {
        set(.topic, topic.name, "the number of partitions", .essential("\(topic.partitions.count)"))
        for (key, _) in plan.configs[topic.name] ?? [] {
            let value = topic.configs[key] ?? TopicConfigurationKey.named(key)?.defaultValue
            set(.topic, "\(topic.name)/\(key)", "the value", .setting(value ?? ""))
        }
    }

    private mutating func addConfigs(of group: String) {
        for (key, value) in image.configs(of: .group(group)) {
            set(.groupConfiguration, "\(group)/\(key)", "the value", .setting(value))
        }
    }

    private mutating func addRules(ignoring ignored: Set<AclBinding>) {
        let grants = image.acls.all.filter { $0.permission == .allow }
        // A grant on a group or a transactional id opens nothing without one on a topic.
        let users = Set(grants.filter { $0.resourceType == .topic }.map(\.principal))
        for record in image.security.records {
            switch record {
            case .acl(let acl) where !ignored.contains(acl):
                let grant: CarriedState.Value =
                    users.contains(acl.principal) ? .grant : .setting("")
                let value = acl.permission == .deny ? .essential("set") : grant
                set(.acl, "\(acl.principal)", "\(acl)", value)
            case .quota(let entity, let key, let value?):
                set(.quota, Difference.wholeKind, "\(key) of \(entity)", .setting("\(value)"))
            case .credential(let user, let credential):
                set(.user, user, "the keys", .setting("\(credential.salt) \(credential.storedKey)"))
            default: continue
            }
        }
    }

    /// A position beyond the end stands for that end.
    private mutating func addPositions(by reader: SiteReader) async {
        for position in await reader.allPositions(of: plan.allGroups) {
            let end = await reader.retry { await reader.end(of: position.topicPartition) }
            set(
                .positions,
                position.group,
                "\(position.topicPartition)",
                .position(min(position.offset, end))
            )
        }
    }

    private mutating func addStartOffsets(
        of group: String,
        count: Int32,
        by reader: SiteReader
    ) async {
        let request = DescribeShareGroupOffsetsRequest(groups: [group])
        let partitions =
            await reader.retry {
                let outcome = await reader.requests
                    .send(request, version: 1, to: .groupCoordinator(group)) { response in
                        let partitions = response.groups.flatMap(\.topics).flatMap(\.partitions)
                        return (response.groups.map(\.errorCode) + partitions.map(\.errorCode))
                            .max()
                    }
                guard case .done(let response) = outcome else { return nil }
                return response.groups.flatMap(\.topics).flatMap(\.partitions)
            } as [DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition]
        // The groups read only the queue, and one without a start offset begins at 0.
        for index in 0..<count {
            let start = partitions.first { $0.partitionIndex == index }?.startOffset ?? 0
            set(.deliveryState, group, "the start of partition \(index)", .position(max(0, start)))
        }
    }
}
