import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security

/// Compares the ends of the mirrors; their leaders copy the records, so there is nothing to apply.
struct RecordFollowing: FollowedState {
    let kind = StateKind.records
    let effectIfUnknown = Difference.Effect.loses

    func compare(in scope: ComparisonScope) async throws -> (differences: [Difference], changes: ())
    {
        var found = RecordDifferences(topics: scope.topics).stopped
        switch scope.occasion {
        // A status has the mirrors' own reports, and the command copies the records back.
        case .round, .copyBack: return ([], ())
        case .check:
            let names = scope.sourceTopics.map(\.name).filter(scope.link.topics.selects)
            found += try await unreadable(names, .decision, at: scope.source)
        case .cutOver:
            let rules = RecordDifferences(topics: scope.continuedTopics)
            let ends = try await scope.source.knownEnds(of: rules.partitions)
            let reports = await scope.reports()
            found += rules.behind(reports, source: ends) + rules.lostAtSource(reports)
            found += rules.openTransactions(at: ends) + rules.compactedEarlier(reports)
            found += try await unreadable(
                rules.topics.map(\.topic.name),
                .failover,
                at: scope.source
            )
            found += try await leftBehind(in: scope)
        // ``Drain`` applies the other rules itself, before and after all parts.
        case .lastStep: found += try await leftBehind(in: scope)
        }
        return (found, ())
    }

    func apply(_ changes: (), in scope: ComparisonScope) -> [Difference] { [] }

    /// Of topics that were promoted earlier, as in a drill, when the rest of the link is to follow.
    private func leftBehind(in scope: ComparisonScope) async throws(ClientError) -> [Difference] {
        guard scope.isWholeLink, scope.topics.contains(where: \.mirror.isReadOnly) else {
            return []
        }
        let promoted = MirroredTopics(scope.context.image).all(of: scope.link).filter {
            !$0.mirror.isReadOnly && scope.link.topics.matches($0.topic.name)
        }
        let rules = RecordDifferences(topics: scope.continued(among: promoted))
        return rules.writesSincePromotion(at: try await scope.source.ends(of: rules.partitions))
    }

    /// A mirror whose source topic the login may not read stays behind permanently.
    private func unreadable(
        _ names: [String],
        _ resolution: Difference.Resolution,
        at source: SourceCluster
    ) async throws(ClientError) -> [Difference] {
        guard !names.isEmpty, try await source.client.version(of: MetadataRequest.self) >= 8 else {
            return []
        }
        var request = MetadataRequest()
        (request.topics, request.includeTopicAuthorizedOperations) = (nil, true)
        let wanted = Set(names)
        return try await source.client.send(request).topics.compactMap { topic in
            func allows(_ operation: AclOperation) -> Bool {
                topic.topicAuthorizedOperations & (1 << Int32(operation.rawValue)) != 0
            }
            // A source that lists a topic without Describe does not report the operations.
            guard let name = topic.name, wanted.contains(name), allows(.describe), !allows(.read)
            else { return nil }
            return Difference(
                .records,
                name,
                .loses,
                resolution,
                "the link's login may not read topic \(name.quotedInput)",
                remedy: "grant it Read on the source, or exclude the topic"
            )
        }
    }
}
