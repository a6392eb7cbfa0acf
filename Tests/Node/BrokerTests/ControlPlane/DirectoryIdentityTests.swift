import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Raft
import Simulator
import TestSupport
import Testing

@testable import ControlPlane

struct DirectoryIdentityTests {
    private static func id(_ number: UInt64) -> KafkaUUID { KafkaUUID(high: 1, low: number) }

    /// After one start per branch, each with so many witnessed generations.
    private func lineage(
        _ branches: [UInt64],
        from base: Lineage = Lineage(),
        each: Int = 2
    )
        -> Lineage
    {
        var lineage = base
        for branch in branches {
            lineage.start(branch: branch)
            for _ in 0..<each { lineage.advance() }
        }
        return lineage
    }

    private func stamp(
        cluster: UInt64?,
        directory: UInt64,
        _ stage: DirectoryStamp.Stage = .registered,
        knows: UInt64? = nil
    ) -> DirectoryStamp {
        DirectoryStamp(
            cluster: cluster.map(Self.id),
            directory: Self.id(directory),
            stage: stage,
            registeredPeer: knows.map(Self.id)
        )
    }

    @Test func `a directory includes all its earlier states, however many starts ago`() {
        let early = lineage([1])
        let late = lineage(Array(2...100), from: early)
        expectTrue(late.includes(early.current))
        expectTrue(late.includes(late.current))
        expectTrue(!early.includes(late.current))
    }

    @Test func `a copy that has passed the original's generation is still detected`() {
        let copy = lineage([1])
        let seen = lineage([2], from: copy).current
        let busy = lineage([3], from: copy, each: 1_000)
        expectTrue(busy.current.generation > seen.generation)
        expectTrue(!busy.includes(seen))
    }

    @Test func `no number of refused starts hides a copy`() {
        let copy = lineage([1])
        let seen = lineage([2], from: copy).current
        expectTrue(!lineage(Array(3...1_000), from: copy, each: 0).includes(seen))
    }

    @Test func `a copy that abstains supersedes the original, which is then the old one`() {
        var copy = lineage([1])
        let seen = lineage([2], from: copy)
        let unseen = lineage([3, 4], from: seen)
        copy.supersede(seen.current)
        copy.start(branch: 5)
        expectTrue(copy.includes(unseen.current))
        expectTrue(!unseen.includes(copy.current))
    }

    @Test func `a peer needs the cluster's id, its registered directory, or an empty one`() {
        let own = stamp(cluster: 100, directory: 1, knows: 2)
        expectNil(own.objection(to: stamp(cluster: 100, directory: 9)))
        expectEqual(own.objection(to: stamp(cluster: 101, directory: 2)), .otherCluster)
        expectNil(own.objection(to: stamp(cluster: nil, directory: 2)))
        expectNil(own.objection(to: stamp(cluster: nil, directory: 9, .empty)))
        expectEqual(own.objection(to: stamp(cluster: nil, directory: 9)), .otherCluster)
        #expect(own.objection(to: stamp(cluster: nil, directory: 9, .unregistered)) != nil)
    }

    @Test func `without ids two nodes are strangers unless one knows the other`() {
        let own = stamp(cluster: nil, directory: 1, knows: 2)
        expectNil(own.objection(to: stamp(cluster: nil, directory: 9, knows: 1)))
        expectEqual(
            own.objection(to: stamp(cluster: nil, directory: 9, knows: 8)),
            .unknownDirectory
        )
    }

    @Test func `a replaced directory is refused, but not on a stranger's word`() {
        var own = stamp(cluster: 100, directory: 1)
        own.witness = Witness(directory: Self.id(3), epoch: 7, position: lineage([1]).current)
        var peer = stamp(cluster: 100, directory: 2, knows: 8)
        peer.epoch = 8
        expectNil(own.objection(to: peer))
        peer.epoch = 6
        expectEqual(own.objection(to: peer), .replaced(by: Self.id(3)))
        own.cluster = nil
        expectNil(own.objection(to: peer))
        expectEqual(peer.objection(to: own), .otherCluster)
    }

    @Test func `only a stamp of the witnessed branch may have been overtaken`() {
        let before = stamp(cluster: 100, directory: 1)
        var (own, peer) = (before, stamp(cluster: 100, directory: 2))
        let seen = lineage([1], each: 5).current
        own.witness = Witness(directory: Self.id(2), epoch: 7, position: seen)
        peer.lineage = lineage([1])
        expectNil(own.objection(to: peer, after: before))
        expectEqual(own.objection(to: peer, after: own), .rolledBack(seen: seen))
        peer.lineage = lineage([2], from: peer.lineage)
        expectEqual(own.objection(to: peer, after: before), .rolledBack(seen: seen))
    }

    @Test func `the largest stamp fits a handshake`() throws {
        var own = stamp(cluster: 100, directory: 1, knows: 2)
        own.lineage = lineage(Array(1...100))
        own.witness = Witness(directory: Self.id(2), epoch: 7, position: own.lineage.current)
        #expect(own.encoded().count <= 1_024)
        try expectEqual(DirectoryStamp(decoding: own.encoded()), own)
    }

    @Test(arguments: 1...40 as ClosedRange<UInt64>)
    func `the fullest record survives a bad copy, a full disk and a power cut`(seed: UInt64) throws
    {
        let disk = SimulatedFileSystem(Simulation(seed: seed))
        try disk.createDirectory("/wal")
        let file = GenerationFile(walDirectory: "/wal", files: disk)
        var old = GenerationRecord(directory: Self.id(1), lineage: lineage(Array(1...100)))
        old.rollback = Rollback(fence: Term(5_000), onlyPeer: 0, firstLaterGroup: 9)
        var peer = stamp(cluster: 100, directory: 2)
        for node in (1...300).map(NodeID.init(_:)) {
            peer.epoch = BrokerEpoch(peer.epoch.rawValue + 1)
            old.witness(peer, of: node)
        }
        expectTrue(old.witnesses.count == 256 && old.witnesses[300] != nil)
        try file.write(old)
        disk.damage(file.path) { $0[seed % 2 == 0 ? 20 : $0.count / 2 + 20] ^= 1 }
        disk.capacity = disk.usedBytes
        var new = old
        new.lineage.advance()
        disk.changesUntilPowerCut = 1 + Int(seed % 5)
        let isWritten = (try? file.write(new)) != nil
        disk.powerOn()
        let found = try file.read()
        expectEqual(isWritten, (seed % 5 == 4))
        expectTrue(found == new || (found == old && !isWritten))
    }

    @Test func `a topic that a snapshot lacks without a deletion has vanished`() {
        var old = MetadataImage()
        old.replay(.topic(id: Self.id(1), name: "deleted"))
        var new = old
        new.replay(.removeTopic(id: Self.id(1)))
        old.replay(.topic(id: Self.id(2), name: "forked"))
        expectEqual(MetadataDelta(from: old, toSnapshot: new).vanishedTopics, [Self.id(2)])
    }
}
