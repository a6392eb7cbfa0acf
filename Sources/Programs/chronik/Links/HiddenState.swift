import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Finds the topics and groups that the operator's login sees on the source, and the link's does
/// not.
///
/// A broker leaves them out of its lists without an error, so no node can notice. Create this
/// before the node's comparison, so that anything created between the two listings is not mistaken
/// for hidden.
struct HiddenState {
    private let source: BatchClient
    private let topics: Set<String>
    private let groups: Set<String>

    /// `patterns` are those of a cut-over's `--topic`.
    init(
        at source: BatchClient,
        topics selection: NameFilter,
        groups filter: NameFilter,
        patterns: [String] = []
    ) async throws {
        self.source = BatchClient(source.context, source.cluster)
        let names = try await source.cluster.metadata(of: nil).topics.compactMap(TopicInfo.init)
            .filter { !$0.isInternal }.map(\.name)
        topics = Set(
            names.filter {
                selection.selects(topic: $0)
                    && (patterns.isEmpty || NameFilter(include: patterns).matches($0))
            }
        )
        let lists = await source.askEveryBroker(ListGroupsRequest()) { $0.errorCode }
        if let error = lists.compactMap(\.error).first {
            source.context.output.warn(
                "not all of the source's groups could be listed, so one that the link's login does "
                    + "not see may go unnoticed: \(error)"
            )
        }
        groups = Set(
            lists.flatMap { (try? $0.get())?.groups ?? [] }.map(\.groupId).filter(filter.matches)
        )
    }

    init(at source: BatchClient, of link: LinkView, patterns: [String]) async throws {
        try await self.init(
            at: source,
            topics: link.topicFilter,
            groups: link.groups,
            patterns: patterns
        )
    }

    /// `response` has the names that the link's login lists.
    func differences(from response: JSONValue) async throws -> [Difference] {
        func unseen(_ names: Set<String>, in field: String) -> [String] {
            guard let seen = response[field]?.arrayValue else { return [] }
            let texts = Set(seen.compactMap(\.stringValue))
            return names.filter { !texts.contains($0.wireText) }.sorted()
        }
        let ofTopics = unseen(topics, in: "source_topics").map {
            Difference(
                .topic,
                $0,
                .loses,
                .decision,
                "the link's login does not see topic \($0) on the source",
                remedy: "grant it Read and DescribeConfigs there, or exclude the topic"
            )
        }
        return try await ofTopics + differences(ofGroups: unseen(groups, in: "source_groups"))
    }

    /// Only a group with a position in one of the topics matters.
    private func differences(ofGroups ids: [String]) async throws -> [Difference] {
        guard !ids.isEmpty else { return [] }
        let queries = GroupQueries(client: source)
        let described = try await queries.describe(ids)
        let positions = try await queries.positions(
            of: ids.compactMap { try? described[$0]?.get() }
        )
        return ids.compactMap { id in
            guard described[id]?.error?.code != .groupIdNotFound,
                (try? positions[id]?.get())?.offsets.keys.contains(where: {
                    topics.contains($0.topic)
                })
                    ?? true
            else { return nil }
            return Difference(
                described[id].flatMap { try? $0.get().kind } == .share
                    ? .deliveryState : .positions,
                id.wireText,
                .skips,
                .decision,
                "the link's login does not see group \(id.wireText) on the source",
                remedy: "grant it Describe and DescribeConfigs there, or exclude the group"
            )
        }
    }
}

extension LinkView {
    fileprivate var topicFilter: NameFilter {
        get throws {
            let filters = AdminDocument(json["filters"] ?? .null)
            return NameFilter(
                include: try filters.texts("topics"),
                exclude: try filters.texts("exclude_topics")
            )
        }
    }
}
