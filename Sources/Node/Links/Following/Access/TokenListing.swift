import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// Names the delegation tokens that an event leaves behind; no link carries them.
///
/// It asks only whether the source has tokens turned on, since a list would send their secrets.
struct TokenListing: FollowedState {
    let kind = StateKind.delegationToken
    let effectIfUnknown = Difference.Effect.differs

    func compare(in scope: ComparisonScope) async throws -> (differences: [Difference], changes: ())
    {
        let detail: String?
        switch scope.occasion {
        case .round, .lastStep: detail = nil
        case .copyBack:
            let now = scope.context.cluster.localNode.clusterClock.present
            let hasTokens = scope.context.image.delegationTokens.count(validAt: now) > 0
            detail = hasTokens ? "this cluster's delegation tokens do not work on the source" : nil
        case .check, .cutOver:
            let mayHaveTokens = try await mayHaveTokens(scope.source.client)
            detail =
                mayHaveTokens ? "the source's delegation tokens, if any, do not work here" : nil
        }
        guard let detail else { return ([], ()) }
        let remedy = "give the jobs that use one a new token when they move"
        return (
            [Difference(kind, Difference.wholeKind, .differs, .decision, detail, remedy: remedy)],
            ()
        )
    }

    func apply(_ changes: (), in scope: ComparisonScope) -> [Difference] { [] }

    private func mayHaveTokens(_ source: ClusterClient) async throws(ClientError) -> Bool {
        let code: ErrorCode?
        do {
            // The list of owners is empty.
            code = ErrorCode(
                rawValue: try await source.send(DescribeDelegationTokenRequest()).errorCode
            )
        } catch {
            guard case .unsupported = error else { throw error }
            return false
        }
        guard code == .delegationTokenRequestNotAllowed,
            let broker = source.routes.brokers.keys.min()
        else { return code != .delegationTokenAuthDisabled }
        // The link has no login, or a token. A broker's settings show whether the key is set.
        let request = DescribeConfigsRequest(
            .broker,
            ["\(broker)"],
            keys: ["delegation.token.secret.key"]
        )
        let results = try await source.send(request, to: .broker(broker), versions: 1...Int16.max)
            .results
        return results.contains { result in
            result.errorCode != 0
                || result.configs.contains {
                    $0.configSource != ConfigurationSource.builtIn.rawValue
                }
        }
    }
}
