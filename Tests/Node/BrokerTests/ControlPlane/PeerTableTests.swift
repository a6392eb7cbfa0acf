import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import RaftRuntime
import TestSupport
import Testing

@testable import ControlPlane
@testable import NodeCore

/// The table of node 1, which is configured with nodes 1 to 3.
struct PeerTableTests {
    private static func address(_ host: String) -> SocketAddress {
        SocketAddress(host: host, port: 5001)
    }

    /// Nodes of different `cluster` or `disk` have different data directories.
    private func node(
        _ id: NodeID,
        at host: String? = nil,
        cluster: UInt64 = 1,
        disk: UInt64 = 0
    ) -> MemberList.Member {
        MemberList.Member(
            id: id,
            raft: Self.address(host ?? "node\(id)"),
            directoryID: KafkaUUID(high: cluster, low: disk << 32 | UInt64(id.rawValue))
        )
    }

    private func list(
        _ version: BrokerEpoch,
        _ ids: [NodeID],
        removed: [NodeID] = [],
        cluster: UInt64 = 1
    ) -> MemberList {
        var list = MemberList()
        list.version = version
        list.members = ids.map { node($0, cluster: cluster) }
        list.removed = removed.map {
            RemovedNode(id: $0, directoryID: node($0, cluster: cluster).directoryID)
        }
        return list
    }

    private func table(
        _ list: MemberList,
        isRegistered: Bool = true,
        seeds: [SocketAddress] = [],
        admitsByCertificate: Bool = true
    ) -> PeerTable {
        var settings = ClusterSettings(
            clusterID: "c",
            nodes: [1, 2, 3].map { .init(id: $0, raft: node($0).raft) },
            raftListen: node(1).raft,
            raftAdvertised: node(1).raft,
            defaultReplicationFactor: 3,
            raft: RaftConfig()
        )
        settings.admitsByCertificate = admitsByCertificate
        settings.seeds = seeds
        return PeerTable(own: node(1), settings, list: list, isRegistered: isRegistered)
    }

    private func call(
        _ table: inout PeerTable,
        as caller: MemberList.Member,
        with list: MemberList = MemberList(),
        isJoining: Bool = true,
        certificate: String? = nil
    ) -> MemberResponse {
        let request = MemberRequest(
            clusterID: "c",
            caller: caller,
            isJoining: isJoining,
            list: list
        )
        return table.respond(to: request, now: 0) { $0 == certificate ?? $0 }
    }

    private func isRefusal(_ response: MemberResponse) -> Bool {
        if case .refused = response { true } else { false }
    }

    @Test func `the list of another cluster of the same name is not merged`() {
        let (own, foreign) = (list(5, [1, 2, 3, 4]), list(9, [1, 2, 3], cluster: 2))
        var table = table(own)
        table.merge(foreign)
        expectEqual(table.list, own)
        expectTrue(isRefusal(call(&table, as: node(2, cluster: 2), with: foreign)))
        expectEqual(table.list, own)
    }

    @Test func `a node of another cluster of the same name gets no notice of removal`() {
        var table = table(list(9, [1, 2, 3]))
        let foreign = list(5, [1, 2, 3, 4], cluster: 2)
        expectTrue(isRefusal(call(&table, as: node(4, cluster: 2), with: foreign)))
        expectEqual(call(&table, as: node(4), with: list(5, [1, 2, 3, 4])), .removed)
    }

    @Test func `a registered node without a list takes only one that names it`() {
        let (own, foreign) = (list(5, [1, 2, 3]), list(9, [1, 2, 3], cluster: 2))
        var (registered, new) = (table(MemberList()), table(MemberList(), isRegistered: false))
        registered.merge(foreign)
        new.merge(foreign)
        expectEqual(registered.list, MemberList())
        expectEqual(new.list, foreign)
        registered.merge(own)
        expectEqual(registered.list, own)
    }

    @Test func `in a known cluster only an initial voter that comes late begins as one`() {
        expectTrue(table(MemberList()).mayFormCluster(agreeing: [2]))
        expectTrue(table(list(5, [2, 4])).mayFormCluster(agreeing: [2, 3]))
        expectTrue(!table(list(5, [4])).mayFormCluster(agreeing: [2, 3]))
        expectTrue(!table(list(5, [1, 2])).mayFormCluster(agreeing: [2, 3]))
        expectTrue(!table(list(5, [2], removed: [1])).mayFormCluster(agreeing: [2, 3]))
    }

    @Test func `a joining node dials a member once it has asked it`() {
        var table = table(list(5, [2, 3]), isRegistered: false, seeds: [node(2).raft])
        #expect(table.replicaAddresses.isEmpty)
        table.markAsked(node(3).raft)
        expectEqual(Array(table.replicaAddresses.values), [node(3).raft])
    }

    @Test func `a member that is up keeps its address`() {
        var table = table(list(5, [1, 2, 3, 4]))
        table.refresh(linked: [4], now: 0)
        #expect(call(&table, as: node(4, at: "copy")) != .cluster(table.description))
        expectEqual(table.addresses[4], node(4).raft)
        table.refresh(linked: [], now: 0)
        expectEqual(call(&table, as: node(4, at: "moved")), .cluster(table.description))
        expectEqual(table.addresses[4], Self.address("moved"))
    }

    @Test func `a later list is merged though the node's disk was given up in it`() {
        var table = table(list(5, [1, 2, 3]))
        var later = list(9, [1, 4], removed: [2, 3])
        later.members[0] = .init(id: 1, raft: node(1).raft, directoryID: .zero)
        table.merge(later)
        expectEqual(table.list, later)
    }

    @Test func `a removed id is added again by configuration, without a secret`() {
        var table = table(list(5, [1, 2], removed: [3]), admitsByCertificate: false)
        let again = node(3, disk: 1)
        expectTrue(isRefusal(call(&table, as: again, isJoining: false, certificate: "client")))
        expectTrue(isRefusal(call(&table, as: node(4), certificate: "node4")))
        expectEqual(call(&table, as: node(3), isJoining: false, certificate: "node3"), .removed)
        expectNil(table.addresses[3])
        let response = call(&table, as: again, isJoining: false, certificate: "node3")
        expectTrue(response == .cluster(table.description) && table.addresses[3] == again.raft)
    }

    @Test func `a member at its registered address takes it back from a copy`() {
        var table = table(list(5, [1, 2, 3, 4]))
        _ = call(&table, as: node(4, at: "copy"))
        expectEqual(table.addresses[4], Self.address("copy"))
        _ = call(&table, as: node(4))
        expectEqual(table.addresses[4], node(4).raft)
    }
}
