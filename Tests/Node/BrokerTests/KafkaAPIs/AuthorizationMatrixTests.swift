import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import ServerDefaults
import TestSupport
import Testing

@testable import Broker
@testable import KafkaAPIs
@testable import KafkaServer
@testable import NodeCore

/// Every version of every API against no login, no ACL, other ACLs, a deny and the right ACLs.
struct AuthorizationMatrixTests {
    @Test func `the matrix has every version of every API`() {
        for (api, versions) in SupportedAPIs.versions {
            let covered = MatrixRow.all.filter { $0.api == api }.flatMap(\.versions)
            expectEqual(Set(covered), Set(versions), "\(api) needs a row in MatrixRow.all")
        }
    }

    @Test func `who may make a share group a queue needs Read to subscribe`() throws {
        let secured = try AuthorizedCluster(seed: 57)
        try secured.setAcls([.alice(may: .all, .group, "g"), .alice(may: .describe, .topic, "t")])
        let join = ShareGroupHeartbeatRequest(joining: "g", for: "t")
        try expectEqual(secured.ask(join, version: 1).errors, [.topicAuthorizationFailed])
    }

    // CVE-2023-50976, CVE-2018-17196, CVE-2018-1288; scenario 49: KAFKA-19234.
    @Test func `every API needs exactly its ACLs, and a refused request has no effect`() throws {
        let secured = try AuthorizedCluster(seed: 57) {
            $0.broker.delegationTokens.secretKey = KeyPassword("key")
            // A member that expired during a later row would look like an effect of its request.
            $0.groups.consumer.sessionTimeout = 3_600_000
            $0.broker.brokerConfigs["group.share.session.timeout.ms"] = "3600000"
            $0.broker.brokerConfigs["group.streams.session.timeout.ms"] = "3600000"
        }
        for (number, row) in MatrixRow.all.enumerated() {
            #expect(throws: Never.self, "\(row.api)") {
                try MatrixRun(row, MatrixScene(number, in: secured)).check()
            }
        }
    }
}

/// The resources of one row: a topic with a record, a group with its offset, and a transactional id.
struct MatrixScene {
    let secured: AuthorizedCluster
    let producer: TransactionalProducer
    let topicID: KafkaUUID
    private var suffix: String

    init(_ number: Int, in secured: AuthorizedCluster) throws {
        self.secured = secured
        suffix = "-\(number)-real"
        let (cluster, topic) = (secured.cluster, "topic" + suffix)
        try cluster.createTopic(topic, on: [[1]])
        topicID = try unwrap(cluster.machine(1).topic(topic)).id
        try #require(
            cluster.ask(ProduceRequest(ByteSlice([1]), to: topic, 0), version: 9).errors == []
        )
        try secured.commit([topic], in: "group" + suffix)
        producer = try TransactionalProducer(cluster, id: "txn" + suffix, bumpsEpoch: false)
        // The coordinators' topics report their leaders later, which writes to the metadata.
        try cluster.eventually("all leaders are reported") {
            cluster.machine(1).image.sortedTopics.allSatisfy { topic in
                topic.partitions.allSatisfy { $0.leadership.leader > 0 }
            }
        }
    }

    var topic: String { "topic" + suffix }
    /// No topic has this name.
    var newTopic: String { "new" + suffix }
    var group: String { "group" + suffix }
    var transactionalID: String { "txn" + suffix }

    /// The same with names that do not exist.
    var absent: Self {
        var scene = self
        scene.suffix = suffix.replacing("real", with: "gone")
        return scene
    }
}

/// One kind of request, and what Kafka requires for it.
struct MatrixRow: Sendable {
    enum Resource { case topic, newTopic, group, transactionalID, cluster }

    struct Need {
        let operation: AclOperation
        let resource: Resource
        /// Without it; `nil` if the response merely leaves the resources out.
        let error: ErrorCode?
        /// Another operation on the same resource that would do.
        var alternative: AclOperation?
    }

    enum Effect {
        case nothing
        /// It appends to some log.
        case write
        /// It changes something, and is audited.
        case change
        /// It is audited, though nothing is left to change.
        case audit
    }

    struct Reply {
        let errors: Set<ErrorCode>
        let text: String
    }

    let api: APIKey
    let versions: ClosedRange<Int16>
    let needs: [Need]
    let effect: Effect
    /// The errors with the right ACLs.
    let expected: Set<ErrorCode>
    let prepare: @Sendable (MatrixScene) throws -> Void
    let ask: @Sendable (MatrixScene, Int16) throws -> Reply
    let isClosedWithoutLogin: @Sendable (MatrixScene, Int16) throws -> Bool

    init<R: KafkaRequest>(
        _ versions: ClosedRange<Int16>,
        needs: [Need],
        effect: Effect = .nothing,
        responses expected: Set<ErrorCode> = [],
        prepare: @escaping @Sendable (MatrixScene) throws -> Void = { _ in },
        _ empty: R,
        _ fill: @escaping @Sendable (inout R, MatrixScene, Int16) -> Void = { _, _, _ in }
    ) {
        (api, self.versions, self.needs) = (R.apiKey, versions, needs)
        (self.effect, self.expected, self.prepare) = (effect, expected, prepare)
        @Sendable func request(_ scene: MatrixScene, _ version: Int16) -> R {
            var request = empty
            fill(&request, scene, version)
            return request
        }
        ask = { scene, version in
            let response = try scene.secured.ask(request(scene, version), version: version)
            return Reply(errors: response.errors, text: "\(response)")
        }
        isClosedWithoutLogin = { scene, version in
            let stranger = try scene.secured.connect(logsIn: false)
            return try scene.secured.closes(stranger, on: request(scene, version), version: version)
        }
    }
}

private struct MatrixRun {
    private static let beforeLogin: Set<APIKey> = [.apiVersions, .saslHandshake, .saslAuthenticate]

    let row: MatrixRow
    let scene: MatrixScene

    init(_ row: MatrixRow, _ scene: MatrixScene) { (self.row, self.scene) = (row, scene) }

    private var secured: AuthorizedCluster { scene.secured }
    private var needed: [AclBinding] {
        row.needs.map { binding(.allow, $0.operation, on: $0.resource) }
    }

    func check() throws {
        try row.prepare(scene)
        try secured.setAcls([])
        try withoutEffect("no login") { version in
            guard !Self.beforeLogin.contains(row.api) else { return }
            let isClosed = try row.isClosedWithoutLogin(scene, version)
            expectTrue(
                isClosed,
                "\(row.api) v\(version), no login"
            )
        }
        if let first = row.needs.first { try checkRefused(first, "no ACL") }
        for need in row.needs {
            let missing = binding(.allow, need.operation, on: need.resource)
            try secured.setAcls(needed.filter { $0 != missing } + insufficient(for: need))
            try checkRefused(need, "all but \(need.operation) on the \(need.resource)")
            try secured.setAcls(needed + [binding(.deny, need.operation, on: need.resource)])
            try checkRefused(need, "a deny of \(need.operation) on the \(need.resource)")
        }
        try secured.setAcls(needed)
        try checkAllowed()
    }

    private func checkRefused(_ need: MatrixRow.Need, _ acls: String) throws {
        try withoutEffect(acls) { version in
            let label: Comment = "\(row.api) v\(version), \(acls)"
            let reply = try row.ask(scene, version)
            expectEqual(reply.errors, Set([need.error].compactMap(\.self)), label)
            if need.error == nil { expectTrue(!reply.text.contains("-real"), label) }
            guard acls == "no ACL" else { return }
            let absent = try row.ask(scene.absent, version)
            expectEqual(absent.text.replacing("-gone", with: "-real"), reply.text, label)
        }
    }

    private func withoutEffect(_ acls: String, _ body: (Int16) throws -> Void) throws {
        let (before, audited) = (try secured.logRanges(), auditedChanges)
        for version in row.versions { try body(version) }
        let after = try secured.logRanges()
        let changed = after.filter { before[$0.key] != $0.value }
        expectTrue(
            changed.isEmpty,
            "\(row.api) had an effect with \(acls): \(changed.keys)"
        )
        expectTrue(
            after.count == before.count,
            "\(row.api) had an effect with \(acls): \(changed.keys)"
        )
        expectEqual(auditedChanges, audited, "\(row.api) was audited as a change with \(acls)")
    }

    /// The newest version goes first and has the effect; the others may find it done.
    private func checkAllowed() throws {
        let (before, audited) = (try secured.logRanges(), auditedChanges)
        let reply = try row.ask(scene, row.versions.upperBound)
        let label: Comment = "\(row.api), the right ACLs: \(reply.text)"
        expectEqual(reply.errors, row.expected, label)
        if row.needs.contains(where: { $0.error == nil }) {
            expectContains(reply.text, "-real", label)
        }
        expectEqual(
            (try secured.logRanges() != before),
            [.write, .change].contains(row.effect),
            label
        )
        expectEqual(
            auditedChanges - audited,
            ([.change, .audit].contains(row.effect) ? 1 : 0),
            label
        )
        for version in row.versions.dropLast() {
            // DeleteAcls has taken alice's own ACL.
            if row.api == .deleteAcls { try secured.setAcls(needed) }
            let errors = try row.ask(scene, version).errors
            #expect(
                errors.isDisjoint(with: row.needs.compactMap(\.error)),
                "\(row.api) v\(version)"
            )
        }
    }

    private var auditedChanges: Int {
        secured.events.count { if case .changed = $0 { true } else { false } }
    }

    /// Every operation on the resource that does not include the needed one.
    private func insufficient(for need: MatrixRow.Need) -> [AclBinding] {
        var including: [AclOperation?] = [.all, need.operation, need.alternative]
        if need.operation == .describe { including += [.read, .write, .delete, .alter] }
        if need.operation == .describeConfigs { including += [.alterConfigs] }
        return AclOperation.allCases.filter { !including.contains($0) }
            .map { binding(.allow, $0, on: need.resource) }
    }

    private func binding(
        _ permission: AclBinding.Permission,
        _ operation: AclOperation,
        on resource: MatrixRow.Resource
    ) -> AclBinding {
        let (type, name): (ResourceType, String) =
            switch resource {
            case .topic: (.topic, scene.topic)
            case .newTopic: (.topic, scene.newTopic)
            case .group: (.group, scene.group)
            case .transactionalID: (.transactionalID, scene.transactionalID)
            case .cluster: (.cluster, ResourceType.clusterName)
            }
        return AclBinding(permission, AuthorizedCluster.alice, operation, on: type, name)
    }
}
