import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// The dependencies that the parts of the link service share, all on the first event loop.
struct LinkContext: Sendable {
    let cluster: ClusterState
    let cache: MetadataCache
    let staticConfigs: [String: String]
    let connector: SourceConnector
    let mirrors: ClusterMirrors
    let positions: PositionImporter
    let mirroredPositions: MirroredPositionServer
    let stillness = Stillness()
    let log = Logger("links")

    var image: MetadataImage { cluster.image }
    var loop: EventLoop { cluster.loop }
    /// The epoch in which this node leads the metadata; `nil` if it does not.
    var leaderEpoch: LeaderEpoch? { cluster.localNode.leaders.epoch(of: MetadataPartition.groupID) }
    var findings: FindingsCall { FindingsCall(cluster: cluster, board: mirrors.local.board) }

    func topicRules(of link: ClusterLink) -> TopicRules {
        TopicRules(link: link, image: image, nodeID: cluster.nodeID, staticConfigs: staticConfigs)
    }

    /// The outcome of each item of the request.
    func outcomes(
        of request: MetadataCommand.Request
    ) async throws(MetadataError) -> [MetadataResult.Outcome] {
        let response = try await cluster.metadata.write(MetadataCommand(request))
        guard case .outcomes(let outcomes) = response else { throw response.failure }
        return outcomes
    }

    func write(_ request: MetadataCommand.Request) async throws(MetadataError) {
        let refusal = try await outcomes(of: request).first { $0.code != .none }
        if let refusal { throw MetadataError(refusal) }
    }

    func transition(
        _ topics: [MirroredTopic],
        on terms: PromotionTerms? = nil,
        to state: (MirroredTopic) -> TopicMirror.State
    ) async throws(MetadataError) {
        guard let link = topics.first?.link else { return }
        let steps = topics.map {
            LinkCommand.Transition($0.topic.id, from: $0.mirror.state, to: state($0))
        }
        try await write(
            .link(terms.map { .promotion(linkID: link.id, $0, steps) } ?? .transition(steps))
        )
    }

    func fail(_ topic: MirroredTopic, with failure: TopicFailure) async throws(MetadataError) {
        let stored = failure.stored(at: image.featureLevel)
        try await write(.link(.fail(topicID: topic.topic.id, stored)))
        log.error(
            "a mirrored topic has failed",
            ["link": topic.link.name, "topic": topic.topic.name, "reason": failure.reason]
        )
    }
}

extension MirroredTopic {
    var partitions: [TopicPartition] {
        topic.partitions.map { TopicPartition(topic: topic.name, partition: $0.index) }
    }
}

extension Array {
    func batches(of size: Int) -> [[Element]] {
        stride(from: 0, to: count, by: size).map { Array(self[$0...].prefix(size)) }
    }
}

extension [String] {
    /// The first few, and how many are left out.
    func abridged(to limit: Int) -> [String] {
        count <= limit ? self : prefix(limit) + ["and \(count - limit) more"]
    }
}

/// Whether an error may end without an operator, as once an election is over.
func isTransient(_ error: any Error) -> Bool {
    switch error {
    case let error as ClientError: error.isRetriable || error.code?.isTransient == true
    case let failure as MetadataError: failure.code.isRetriable || failure.code.isTransient
    default: false
    }
}

/// An error's sentence.
func message(of error: any Error) -> String {
    LinkError((error as? MetadataError)?.message ?? "\(error)").description
}
