import Authentication
import Bytes
import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import Security

/// The bootstrap user, who changes users, ACLs and quotas through any node.
final class SecurityAdministrator {
    private let client: SaslClient
    private let monitor: SecurityMonitor
    private let topic: String
    private let pace: Int64

    private var base: SimulatedClient { client.base }
    private var world: ClusterWorld { base.world }

    init(of topic: String, _ plan: SecurityPlan, _ monitor: SecurityMonitor, in world: ClusterWorld)
    {
        self.topic = topic
        self.monitor = monitor
        client = SaslClient(SecurityPlan.bootstrapName, .sha256, plan, in: world)
        pace = .milliseconds([20, 60, 300][client.base.generator.below(3)])
    }

    func run() async {
        for account in [Account.alice, .bob, .mallory] {
            await retry(on: .password(of: account))
            if account != .mallory { await retry(on: .record(.acl(acls(of: account)[0]))) }
        }
        await retry(on: .record(.acl(acls(of: Self.carolsPrincipals[0])[0])))
        while !world.areProducersEnding {
            await base.rest(upTo: pace)
            _ = await send(drawChange())
        }
    }

    /// Creates a user who may do everything with the topic.
    func admit(_ account: Account) async {
        for change in [.password(of: account), .record(.acl(acls(of: account)[0]))] as [Change] {
            while !(await send(change)) { await base.pause(upTo: .milliseconds(200)) }
        }
    }

    // MARK: Choosing changes

    private enum Change {
        /// A password that the user has never had.
        case password(of: Account)
        case record(SecurityRecord)
    }

    /// Her groups, every group, and herself.
    private static let carolsPrincipals =
        (SimulatedProvider.groups + [AclBinding.wildcard]).map(Principal.init(group:)) + [
            Principal(user: Account.carol.name)
        ]

    private func acls(of account: Account) -> [AclBinding] {
        acls(of: Principal(user: account.name))
    }

    private func acls(of principal: Principal) -> [AclBinding] {
        let prefix = String(topic.prefix(1))
        return [
            AclBinding(.allow, principal, .all, on: .topic, prefix, pattern: .prefixed),
            AclBinding(.allow, principal, .write, on: .topic, topic),
            AclBinding(.allow, principal, .write, on: .topic, SecuredUser.absentTopic),
            AclBinding(.allow, principal, .read, on: .topic, AclBinding.wildcard),
            AclBinding(.deny, principal, .write, on: .topic, topic),
            AclBinding(.deny, principal, .all, on: .topic, topic, pattern: .prefixed),
        ]
    }

    private func drawChange() -> Change {
        let account: Account = base.generator.chance(1, in: 2) ? .alice : .bob
        let exists = monitor.ledger.latest(account.key) != nil
        switch base.generator.below(24) {
        case 0 where exists:
            return .record(.removeCredential(user: account.name, account.mechanism))
        case 0..<(exists ? 2 : 12): return .password(of: account)
        case 2...7:
            // High enough to delay a user by less than its timeout.
            let rate = base.generator.chance(1, in: 4) ? nil : Double(20_000 + monitor.ledger.end)
            let key: QuotaKey =
                base.generator.chance(1, in: 2) ? .producerByteRate : .consumerByteRate
            return .record(.quota(QuotaEntity(user: .named(account.name)), key, rate))
        default:
            let all =
                base.generator.chance(1, in: 3)
                ? Self.carolsPrincipals.flatMap(acls(of:)) : acls(of: account)
            let acl = all[base.generator.below(all.count)]
            let isAdded = base.generator.chance(acl.permission == .allow ? 2 : 1, in: 3)
            return .record(isAdded ? .acl(acl) : .removeAcl(acl))
        }
    }

    private func retry(on change: Change) async {
        while !world.areProducersEnding, !(await send(change)) { await base.rest(upTo: pace) }
    }

    // MARK: Sending

    /// Whether the change was acknowledged.
    private func send(_ change: Change) async -> Bool {
        let node = world.nodes[base.generator.below(world.nodes.count)]
        if client.needsLogin(at: node) {
            let outcome = await client.logIn(at: node, password: SecurityPlan.bootstrapPassword)
            // Until feature level 2 there is no such user.
            if outcome == .refused { await base.rest(upTo: .seconds(1)) }
            guard outcome == .accepted else { return false }
        }
        let code: Int16?
        switch change {
        case .password(let account): code = await setPassword(of: account, at: node)
        case .record(let record):
            monitor.ledger.propose(record)
            code = await send(record, to: node)
        }
        if code == ErrorCode.clusterAuthorizationFailed.rawValue {
            world.report(.wrongResponse, "node \(node.id) refuses the bootstrap user")
        }
        guard code == 0 else { return false }
        monitor.acknowledge(by: node)
        world.counts.securityChanges += 1
        return true
    }

    private func setPassword(of account: Account, at node: SimulatedNode) async -> Int16? {
        let salt = Array("salt-\(world.incarnation)-\(monitor.ledger.end)".utf8)
        let request = AlterUserScramCredentialsRequest(
            user: account.name,
            account.mechanism,
            password: Account.password(salt: salt),
            salt: salt
        )
        let credential = Scram.credential(
            saltedPassword: request.upsertions[0].saltedPassword.array,
            salt: salt,
            iterations: request.upsertions[0].iterations,
            mechanism: account.mechanism
        )
        monitor.ledger.propose(.credential(user: account.name, credential))
        return await client.ask(node, request, version: 0)?.results.first?.errorCode
    }

    private func send(_ record: SecurityRecord, to node: SimulatedNode) async -> Int16? {
        switch record {
        case .removeCredential(let user, let mechanism):
            let request = AlterUserScramCredentialsRequest(deleting: mechanism, of: [user])
            return await client.ask(node, request, version: 0)?.results.first?.errorCode
        case .acl(let acl):
            return await client.ask(node, CreateAclsRequest([acl]), version: 3)?.results.first?
                .errorCode
        case .removeAcl(let acl):
            let request = DeleteAclsRequest(reverting: CreateAclsRequest([acl]))
            return await client.ask(node, request, version: 3)?.filterResults.first?.errorCode
        case .quota(let entity, let key, let value):
            let request = AlterClientQuotasRequest(
                entity: entity.components,
                [(key.rawValue, value)]
            )
            return await client.ask(node, request, version: 1)?.entries.first?.errorCode
        case .credential, .bootstrapMark: preconditionFailure("no request carries \(record)")
        }
    }
}
