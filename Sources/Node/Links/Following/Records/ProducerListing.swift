import ClusterMetadata
import KafkaClient
import KafkaMessages
import Platform

/// Names the source's transactional ids, which no link carries.
struct ProducerListing: FollowedState {
    let kind = StateKind.producers
    let effectIfUnknown = Difference.Effect.differs

    func compare(in scope: ComparisonScope) async throws -> (differences: [Difference], changes: ())
    {
        if scope.occasion == .copyBack {
            let detail = "the transactional ids and sequences of this cluster are not copied back"
            let remedy = "start their producers anew at the source"
            return (
                [
                    Difference(
                        kind,
                        Difference.wholeKind,
                        .differs,
                        .decision,
                        detail,
                        remedy: remedy
                    )
                ], ()
            )
        }
        guard scope.occasion == .check || scope.occasion == .cutOver else { return ([], ()) }
        let client = scope.source.client
        let requests = client.routes.brokers.keys.sorted().map {
            (ListTransactionsRequest(), Destination.broker($0))
        }
        var ids: Set<String> = []
        for result in await client.send(each: requests) {
            if case .failure(.unsupported) = result { continue }
            ids.formUnion(try result.get().transactionStates.map(\.transactionalId))
        }
        guard !ids.isEmpty else { return ([], ()) }
        let names = ids.sorted().map(\.quotedInput).abridged(to: 10).joined(separator: ", ")
        let difference = Difference(
            .producers,
            "*/transactional-ids",
            .differs,
            .decision,
            "the epochs of these transactional ids are not copied: \(names)",
            remedy: "stop their producers before the cut-over, and start them anew here"
        )
        return ([difference], ())
    }

    func apply(_ changes: (), in scope: ComparisonScope) -> [Difference] { [] }
}
