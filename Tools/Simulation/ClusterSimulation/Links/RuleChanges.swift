import Bytes
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform
import Security

/// Changes the ACLs, quotas and users of a link's source, and fences its writers.
final class RuleChanges: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private static let users = ["alice", "bob"]

    private let source: LinkSite
    private let client: SimulatedClient
    private var passwords = 0
    /// The ACLs that ``fence(_:)`` has set, which must stay on the source.
    private(set) var fenceAcls: Set<AclBinding> = []

    init(at source: LinkSite) {
        self.source = source
        client = SimulatedClient("rule-admin", in: source.world)
    }

    func run() async {
        while !client.world.areProducersEnding {
            let user = Self.users[client.generator.below(Self.users.count)]
            switch client.generator.below(8) {
            case 0: await changeQuota(of: user)
            case 1: await changePassword(of: user)
            default: await changeAcl(of: user)
            }
            await client.pause(upTo: .milliseconds(250))
        }
    }

    private func send<Request: KafkaRequest>(_ request: Request, version: Int16) async {
        _ = await client.ask(client.anyNode, request, version: version, within: .seconds(2))
    }

    private func changeAcl(of name: String) async {
        let user = Principal(user: name)
        let acls = [
            AclBinding(.allow, user, .all, on: .topic, "t", pattern: .prefixed),
            AclBinding(.allow, user, .write, on: .topic, "t0"),
            AclBinding(.allow, user, .read, on: .group, "g0"),
            AclBinding(.allow, user, .write, on: .transactionalID, "app0"),
            AclBinding(.deny, user, .read, on: .topic, "t0"),
            AclBinding(.deny, user, .all, on: .topic, "tx", pattern: .prefixed),
            // An operator's denial, which differs from a fence only in having no mark.
            FenceAcls(topic: "t0").denial,
        ]
        let acl = acls[client.generator.below(acls.count)]
        if client.generator.chance(2, in: 3) {
            await send(CreateAclsRequest([acl]), version: 3)
        } else {
            await send(DeleteAclsRequest(reverting: CreateAclsRequest([acl])), version: 3)
        }
    }

    private func changeQuota(of user: String) async {
        let rate = client.generator.chance(1, in: 3) ? nil : Double(1 + client.generator.below(9))
        let entity = QuotaEntity(user: .named(user))
        let request = AlterClientQuotasRequest(
            entity: entity.components,
            [(QuotaKey.producerByteRate.rawValue, rate)]
        )
        await send(request, version: 1)
    }

    /// Nobody logs in, so any bytes serve as a salted password.
    private func changePassword(of user: String) async {
        passwords += 1
        var upsertion = AlterUserScramCredentialsRequest.ScramCredentialUpsertion()
        (upsertion.name, upsertion.mechanism) = (user, ScramMechanism.sha256.rawValue)
        upsertion.salt = ByteSlice(Array("salt-\(passwords)".utf8))
        upsertion.saltedPassword = ByteSlice(Array(repeating: 7, count: 32))
        upsertion.iterations = ScramCredential.allowedIterations.lowerBound
        var request = AlterUserScramCredentialsRequest()
        request.upsertions = [upsertion]
        await send(request, version: 0)
    }

    /// As `--stop-writers` does; the rules must stand still.
    func fence(_ topics: [String]) async {
        let nodes = source.world.nodes
        for fence in topics.map(FenceAcls.init)
        where !nodes.contains(where: { $0.image.acls.contains(fence.denial) }) {
            let request = CreateAclsRequest([fence.mark, fence.denial])
            fenceAcls.formUnion([fence.mark, fence.denial])
            while !nodes.allSatisfy({ $0.image.acls.contains(fence.denial) }) {
                await send(request, version: 3)
                await client.pause(upTo: .milliseconds(50))
            }
        }
        CoverageMark.writersFenced.hit()
    }
}
