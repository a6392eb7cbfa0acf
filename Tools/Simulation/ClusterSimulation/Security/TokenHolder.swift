import Bytes
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import Security

/// The bootstrap user, who creates delegation tokens, logs in with them and removes them.
///
/// Invariant: a node that has acknowledged a token's removal serves neither its sessions nor its logins.
final class TokenHolder {
    /// Each token costs several password hashes.
    private static let tokenCount = 3

    private let plan: SecurityPlan
    private let owner: SaslClient

    private var base: SimulatedClient { owner.base }
    private var world: ClusterWorld { base.world }

    init(_ plan: SecurityPlan, in world: ClusterWorld) {
        self.plan = plan
        owner = SaslClient(SecurityPlan.bootstrapName, .sha256, plan, in: world)
    }

    func run() async {
        var count = 0
        while !world.areProducersEnding, count < Self.tokenCount {
            await base.rest(upTo: .milliseconds(600))
            guard let token = await ask(anyNode(), CreateDelegationTokenRequest(), version: 3),
                token.errorCode == 0
            else { continue }
            count += 1
            await useAndRemove(token)
        }
    }

    private func useAndRemove(_ token: CreateDelegationTokenResponse) async {
        let job = SaslClient(token.tokenId, .sha512, isToken: true, plan, in: world)
        let (node, secret) = (anyNode(), Array(Base64.standard.encode(token.hmac.array).utf8))
        await base.rest(upTo: .milliseconds(200))
        _ = await job.logIn(at: node, password: secret)
        var removal = ExpireDelegationTokenRequest()
        (removal.hmac, removal.expiryTimePeriodMs) = (token.hmac, -1)
        guard await ask(node, removal, version: 2)?.errorCode == 0 else { return }
        if await job.ask(node, MetadataRequest(), version: 9) != nil {
            world.report(.unauthorized, "node \(node.id) serves the session of a removed token")
        }
        await base.rest(upTo: .milliseconds(600))
        if await job.logIn(at: node, password: secret) == .accepted {
            world.report(.unauthorized, "node \(node.id) accepts a removed token")
        }
    }

    private func anyNode() -> SimulatedNode { world.nodes[base.generator.below(world.nodes.count)] }

    private func ask<Request: KafkaRequest>(
        _ node: SimulatedNode,
        _ request: Request,
        version: Int16
    ) async -> Request.Response? {
        if owner.needsLogin(at: node) {
            guard await owner.logIn(at: node, password: SecurityPlan.bootstrapPassword) == .accepted
            else { return nil }
        }
        return await owner.ask(node, request, version: version)
    }
}
