import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import ShareDelivery

/// Makes the configuration of the link's groups follow the source's.
actor FollowedGroupConfigs: LoopActor, FollowedState {
    typealias Changes = [(group: String, plan: GroupConfigRules.Plan)]

    private static let groupsPerRequest = 200

    nonisolated let loop: EventLoop
    nonisolated var kind: StateKind { .groupConfiguration }
    nonisolated var effectIfUnknown: Difference.Effect { .opens }
    /// The groups that had values on the source.
    ///
    /// The source stops listing a group whose last value is removed, which then looks like one of
    /// this cluster's own.
    private var followed: Set<String> = []

    init(on loop: EventLoop) { self.loop = loop }

    func compare(
        in scope: ComparisonScope
    ) async throws -> (differences: [Difference], changes: Changes) {
        let (link, context, client) = (scope.link, scope.context, scope.source.client)
        guard !link.groups.include.isEmpty else { return ([], []) }
        let own = Set(context.image.entityConfigs.configuredGroups.filter(link.groups.matches))
        let hasConfigs = try await Self.hasGroupConfigs(client)
        guard hasConfigs || scope.occasion == .copyBack else { return ([], []) }
        let listed = try await scope.sourceGroups().all()
        let (all, shared) = (Set(listed.map(\.id)), Set(listed.filter(\.isShareGroup).map(\.id)))
        let configured = hasConfigs ? try await Self.configuredGroups(client) : []
        let candidates = (configured ?? all).union(shared).union(
            own.intersection(all.union(followed))
        )
        let ids = (scope.occasion == .copyBack ? own : candidates.filter(link.groups.matches))
            .sorted()
        let results =
            hasConfigs ? try await Self.configs(of: ids, client) : ids.map { _ in .success([]) }

        var (differences, changes, denied): ([Difference], Changes, [String]) = ([], [], [])
        for (id, result) in zip(ids, results) {
            let rules = GroupConfigRules(
                group: id,
                isShareGroup: shared.contains(id),
                image: context.image,
                nodeID: context.cluster.nodeID,
                staticConfigs: context.staticConfigs
            )
            switch result {
            case .failure(let error) where isTransient(error): throw error
            case .failure: denied.append(id)
            case .success(let values) where scope.occasion == .copyBack:
                differences += rules.differences(
                    goingBackTo: values,
                    hasJobs: await Self.hasJobs(id, in: scope)
                )
            case .success(let values):
                if values.contains(where: \.isOverride) { followed.insert(id) }
                let plan = rules.plan(toFollow: values)
                if !plan.changes.isEmpty { changes.append((id, plan)) }
                if plan.changes.isEmpty, !values.contains(where: \.isOverride) {
                    followed.remove(id)
                }
                differences += plan.differences.filter {
                    scope.occasion != .check || $0.resolution != .waiting
                }
                if let letters = rules.deadLetterDifference(values, link: link) {
                    differences.append(letters)
                }
                if let author = Self.unknownAuthor(rules) { differences.append(author) }
            }
        }
        differences += unreadable(denied, shareGroups: shared, source: configured, here: own)
        if scope.occasion == .cutOver {
            differences += own.subtracting(ids).sorted().map {
                Difference(
                    kind,
                    $0,
                    .differs,
                    .decision,
                    "group \($0.quotedInput) has a configuration only here"
                )
            }
        }
        return (differences, changes)
    }

    /// The source does not say who named a dead-letter topic, so the link cannot vouch for Read.
    private static func unknownAuthor(_ rules: GroupConfigRules) -> Difference? {
        let (image, group) = (rules.image, rules.group)
        guard DeadLetterSettings(image).requiresRead, image.policies.cluster.has(.acls),
            DeadLetterSettings(image).topic(of: group) != nil,
            DeadLetterSettings(image).authors(of: group) == nil
        else { return nil }
        return rules.difference(
            DeadLetterKeys.requireReadName,
            .differs,
            .decision,
            "the dead letters of group \(group.quotedInput) would wait here, as it is not known who"
                + " named their topic",
            remedy: "set errors.deadletterqueue.topic.name here as a principal with Read on the"
                + " group's topics"
        )
    }

    /// Whether a share group has started here in one of the scope's topics.
    private static func hasJobs(_ group: String, in scope: ComparisonScope) async -> Bool {
        let partitions = scope.topics.flatMap { known in
            known.topic.partitions.map {
                SharePartitionID(topicID: known.topic.id, partition: $0.index)
            }
        }
        return await scope.context.positions.deliveries.states(of: group, in: partitions)
            .contains { $0.progress != nil }
    }

    /// `source` and `here` are the groups that are known to have values on each side.
    ///
    /// Describe on groups is enough to cut over, unless a queue would certainly lose its rules.
    private func unreadable(
        _ groups: [String],
        shareGroups: Set<String>,
        source: Set<String>?,
        here: Set<String>
    ) -> [Difference] {
        let remedy = "grant the link DescribeConfigs on the groups, or set the values here"
        let named = groups.filter { source != nil || shareGroups.contains($0) }
        var differences = named.map {
            let risk =
                shareGroups.contains($0) ? ", such as its isolation level and delivery limit" : ""
            let detail =
                "the source does not give the link the configuration of group \($0.quotedInput)\(risk)"
            let losesRules =
                shareGroups.contains($0) && source?.contains($0) == true && !here.contains($0)
            return Difference(
                kind,
                $0,
                losesRules ? .opens : .differs,
                .decision,
                detail,
                remedy: remedy
            )
        }
        if named.count < groups.count {
            let detail =
                "the source does not give the link the configuration of \(groups.count) groups"
            differences.append(
                Difference(kind, Difference.wholeKind, .differs, .decision, detail, remedy: remedy)
            )
        }
        return differences
    }

    func apply(_ changes: Changes, in scope: ComparisonScope) async -> [Difference] {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .groupConfigsNotFollowed { return [] }
        #endif
        let remaining = await loop.concurrently(changes) { group, plan in
            await Self.apply(plan, to: group, in: scope.context)
        }
        return Array(remaining.joined())
    }

    private static func apply(
        _ plan: GroupConfigRules.Plan,
        to group: String,
        in context: LinkContext
    ) async -> [Difference] {
        func write(_ changes: [(key: String, value: String?)]) async -> MetadataError? {
            let alterations = changes.map { key, value in
                MetadataCommand.ConfigAlteration(key, value.map { .set($0) } ?? .delete)
            }
            do throws(MetadataError) {
                try await context.write(
                    .alterEntityConfigs(.group(group), alterations, validateOnly: false)
                )
                return nil
            } catch {
                return error
            }
        }
        guard await write(plan.changes) != nil else { return [] }
        // One value that is refused must not keep the others from following.
        var remaining: [Difference] = []
        for (change, due) in zip(
            plan.changes,
            plan.differences.filter { $0.resolution == .waiting }
        ) {
            guard let failure = await write([change]) else { continue }
            let isRefusal = [.invalidConfig, .invalidRequest, .policyViolation].contains(
                failure.code
            )
            remaining.append(
                Difference(
                    due.kind,
                    due.name,
                    due.effect,
                    isRefusal ? .decision : .waiting,
                    "\(due.detail): \(failure.message)"
                )
            )
        }
        return remaining
    }

    // MARK: The source

    /// Groups have had a configuration since Kafka 4.0; earlier brokers fail the whole request.
    private static func hasGroupConfigs(_ client: ClusterClient) async throws(ClientError) -> Bool {
        try await client.send(ApiVersionsRequest(), versions: 0...0).apiKeys.contains {
            $0.apiKey == APIKey.consumerGroupHeartbeat.rawValue && $0.maxVersion >= 1
        }
    }

    /// `nil` if the source does not list them, or not to this login.
    private static func configuredGroups(
        _ client: ClusterClient
    ) async throws(ClientError) -> Set<String>? {
        var request = ListConfigResourcesRequest()
        request.resourceTypes = [ConfigResourceType.group.rawValue]
        do {
            let response = try await client.send(request, versions: 1...Int16.max)
            guard response.errorCode == 0 else { return nil }
            return Set(response.configResources.map(\.resourceName))
        } catch {
            guard case .unsupported = error else { throw error }
            return nil
        }
    }

    /// A result for each group, in their order.
    private static func configs(
        of groups: [String],
        _ client: ClusterClient
    ) async throws(ClientError) -> [Result<[SourceConfig], ClientError>] {
        var results: [String: DescribeConfigsResponse.DescribeConfigsResult] = [:]
        for batch in groups.filter({ !$0.isEmpty }).batches(of: groupsPerRequest) {
            let request = DescribeConfigsRequest(.group, Array(batch))
            for result in try await client.send(request, versions: 1...Int16.max).results {
                results[result.resourceName] = result
            }
        }
        return groups.map { id in
            guard let result = results[id] else {
                return id.isEmpty
                    ? .success([])
                    : .failure(.malformedResponse("DescribeConfigs without the group"))
            }
            guard result.errorCode == 0 else {
                return .failure(
                    .errorCode(result.errorCode, "DescribeConfigs", message: result.errorMessage)
                )
            }
            return .success(
                result.configs.compactMap { config in
                    let isOverride = config.configSource == ConfigurationSource.group.rawValue
                    return config.value.map {
                        SourceConfig(key: config.name, value: $0, isOverride: isOverride)
                    }
                }
            )
        }
    }
}
