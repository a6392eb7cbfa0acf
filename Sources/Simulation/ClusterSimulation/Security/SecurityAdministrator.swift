import Authentication
import Bytes
import ClusterMetadata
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

    private var base: KafkaClient { client.base }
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
            await insist(on: .password(of: account))
            if account != .mallory { await insist(on: .record(.acl(acls(of: account)[0]))) }
        }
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

    private func acls(of account: Account) -> [AclBinding] {
        let (user, prefix) = (Principal(user: account.name), String(topic.prefix(1)))
        return [
            AclBinding(.allow, user, .all, on: .topic, prefix, pattern: .prefixed),
            AclBinding(.allow, user, .write, on: .topic, topic),
            AclBinding(.allow, user, .write, on: .topic, SecuredUser.absentTopic),
            AclBinding(.allow, user, .read, on: .topic, AclBinding.wildcard),
            AclBinding(.deny, user, .write, on: .topic, topic),
            AclBinding(.deny, user, .all, on: .topic, topic, pattern: .prefixed),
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
            let all = acls(of: account)
            let acl = all[base.generator.below(all.count)]
            let isAdded = base.generator.chance(acl.permission == .allow ? 2 : 1, in: 3)
            return .record(isAdded ? .acl(acl) : .removeAcl(acl))
        }
    }

    private func insist(on change: Change) async {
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
        let (mechanism, iterations) = (
            account.mechanism, ScramCredential.allowedIterations.lowerBound
        )
        let salted = mechanism.saltedPassword(
            Account.password(salt: salt),
            salt: salt,
            iterations: iterations
        )
        let credential = Scram.credential(
            saltedPassword: salted,
            salt: salt,
            iterations: iterations,
            mechanism: mechanism
        )
        monitor.ledger.propose(.credential(user: account.name, credential))
        var upsertion = AlterUserScramCredentialsRequest.ScramCredentialUpsertion()
        (upsertion.name, upsertion.mechanism) = (account.name, mechanism.rawValue)
        (upsertion.salt, upsertion.saltedPassword) = (ByteSlice(salt), ByteSlice(salted))
        upsertion.iterations = iterations
        var request = AlterUserScramCredentialsRequest()
        request.upsertions = [upsertion]
        return await client.ask(node, request, version: 0)?.results.first?.errorCode
    }

    private func send(_ record: SecurityRecord, to node: SimulatedNode) async -> Int16? {
        switch record {
        case .removeCredential(let user, let mechanism):
            var deletion = AlterUserScramCredentialsRequest.ScramCredentialDeletion()
            (deletion.name, deletion.mechanism) = (user, mechanism.rawValue)
            var request = AlterUserScramCredentialsRequest()
            request.deletions = [deletion]
            return await client.ask(node, request, version: 0)?.results.first?.errorCode
        case .acl(let acl):
            return await client.ask(node, Self.creation(of: acl), version: 3)?.results.first?
                .errorCode
        case .removeAcl(let acl):
            return await client.ask(node, Self.deletion(of: acl), version: 3)?.filterResults.first?
                .errorCode
        case .quota(let entity, let key, let value):
            let request = Self.alteration(of: entity, key, to: value)
            return await client.ask(node, request, version: 1)?.entries.first?.errorCode
        case .credential, .bootstrapMark: preconditionFailure("no request carries \(record)")
        }
    }

    static func creation(of acl: AclBinding) -> CreateAclsRequest {
        var entry = CreateAclsRequest.AclCreation()
        (entry.resourceType, entry.resourceName) = (acl.resourceType.rawValue, acl.resourceName)
        entry.resourcePatternType = acl.pattern.rawValue
        (entry.principal, entry.host) = (acl.principal.description, acl.host)
        (entry.operation, entry.permissionType) = (acl.operation.rawValue, acl.permission.rawValue)
        var request = CreateAclsRequest()
        request.creations = [entry]
        return request
    }

    static func deletion(of acl: AclBinding) -> DeleteAclsRequest {
        var entry = DeleteAclsRequest.DeleteAclsFilter()
        entry.resourceTypeFilter = acl.resourceType.rawValue
        (entry.resourceNameFilter, entry.patternTypeFilter) = (
            acl.resourceName, acl.pattern.rawValue
        )
        (entry.principalFilter, entry.hostFilter) = (acl.principal.description, acl.host)
        (entry.operation, entry.permissionType) = (acl.operation.rawValue, acl.permission.rawValue)
        var request = DeleteAclsRequest()
        request.filters = [entry]
        return request
    }

    static func alteration(
        of entity: QuotaEntity,
        _ key: QuotaKey,
        to value: Double?
    ) -> AlterClientQuotasRequest {
        var operation = AlterClientQuotasRequest.OpData()
        (operation.key, operation.value, operation.remove) = (
            key.rawValue, value ?? 0, value == nil
        )
        var entry = AlterClientQuotasRequest.EntryData()
        entry.entity = entity.components.map { component in
            var data = AlterClientQuotasRequest.EntityData()
            (data.entityType, data.entityName) = component
            return data
        }
        entry.ops = [operation]
        var request = AlterClientQuotasRequest()
        request.entries = [entry]
        return request
    }
}
