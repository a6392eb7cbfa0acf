import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import ControlPlane
@testable import NodeCore

@Suite(.timeLimit(.minutes(10))) struct DataDirectoryTests {
    private let files = SimulatedFileSystem(Simulation(seed: 1))

    private func open(_ node: NodeID = 1, ids: [UInt64] = [1, 2]) throws -> DataDirectory {
        var ids = ids
        return try DataDirectory.open("/data", nodeID: node, files: files) {
            KafkaUUID(high: 0, low: ids.removeFirst())
        }
    }

    private var meta: String {
        String(decoding: files.contents("/data/meta.properties"), as: UTF8.self)
    }

    @Test func `a new directory gets an id of its own and keeps it`() throws {
        do {
            let made = try open()
            expectTrue(made.isNew)
            expectTrue(made.directoryID == KafkaUUID(high: 0, low: 2))
        }
        let again = try open(ids: [])
        expectTrue(!again.isNew)
        expectTrue(again.directoryID == KafkaUUID(high: 0, low: 2))
        expectEqual(again.clusterID, "\(KafkaUUID(high: 0, low: 1))")
        expectContains(meta, "directory.id=\(KafkaUUID(high: 0, low: 2))\n")
    }

    @Test func `a disk that was emptied comes back with another id`() throws {
        let first = try open().directoryID
        try files.removeTree("/data")
        let second = try open(ids: [1, 3])
        expectTrue(second.isNew)
        expectTrue(second.directoryID != first)
    }

    @Test func `a directory from before there were ids gets one`() throws {
        do { _ = try open() }
        files.damage("/data/meta.properties") { bytes in
            let text = String(decoding: bytes, as: UTF8.self)
            let lines = text.split(separator: "\n").dropFirst().filter {
                !$0.hasPrefix("directory.id")
            }
            bytes = Array((lines.joined(separator: "\n") + "\n").utf8)
        }
        do {
            let opened = try open(ids: [9])
            expectTrue(!opened.isNew)
            expectTrue(opened.directoryID == KafkaUUID(high: 0, low: 9))
        }
        try expectEqual(open(ids: []).directoryID, KafkaUUID(high: 0, low: 9))
    }

    @Test func `an id that cannot be read is refused`() throws {
        do { _ = try open() }
        files.damage("/data/meta.properties") { bytes in
            bytes = Array(String(decoding: bytes, as: UTF8.self).utf8.dropLast(3)) + [0x0A]
        }
        #expect(throws: DataDirectoryError.self) { try open() }
    }

    @Test func `no flipped bit and no cut passes for other properties`() throws {
        var written = try open().properties
        (written.isRegistered, written.featureLevel) = (true, .level2)
        try written.write(files)
        let intact = files.contents(written.path)
        var variants = intact.indices.map { Array(intact[..<$0]) }
        for bit in 0..<8 * intact.count {
            variants.append(intact)
            variants[variants.count - 1][bit / 8] ^= 1 << UInt8(bit % 8)
        }
        for variant in variants {
            files.damage(written.path) { $0 = variant }
            do {
                var found = try DirectoryProperties.read(written.path, files)
                // Only the checksum's own key was hit.
                found.hasChecksum = true
                expectEqual(found, written)
            } catch {
                expectTrue("\(error)".contains("replace the node"), "\(error)")
            }
        }
    }

    @Test func `a log without the file that says whose it is is refused`() throws {
        do { _ = try open() }
        try files.createDirectory("/data/wal")
        _ = try files.open("/data/wal/0000000000000001.wal", .create)
        try files.remove("/data/meta.properties")
        #expect {
            try open()
        } throws: { error in
            (error as? DataDirectoryError)?.description.contains("replace the node") == true
        }
    }

    @Test func `a directory of Apache Kafka is left alone`() throws {
        try files.createDirectory("/data/__cluster_metadata-0")
        let meta = "version=1\ncluster.id=abc\nnode.id=1\n"
        try files.replaceAtomically("/data/meta.properties", with: ByteSlice(meta))
        #expect(throws: DataDirectoryError.self) { try open() }
        expectEqual(files.contents("/data/meta.properties"), Array(meta.utf8))
    }

    @Test func `directories that are disks of their own are no data`() throws {
        try files.createDirectory("/data/wal/lost+found")
        try files.createDirectory("/data/topics")
        expectTrue(try open().isNew)
    }

    private func refusal() -> String? {
        do { _ = try open(ids: []) } catch { return (error as? DataDirectoryError)?.description }
        return nil
    }

    private func marker(_ id: UInt64) -> String {
        "/data/topics/\(KafkaUUID(high: 0, low: id)).volume"
    }

    @Test(arguments: [[7], [2, 7], []] as [[UInt64]])
    func `a topics volume that is not marked as this directory's is refused unless it is empty`(
        owners: [UInt64]
    ) throws {
        do { _ = try open() }
        try files.remove(marker(2))
        for owner in owners { _ = try files.open(marker(owner), .create) }
        try files.createDirectory("/data/topics/t-0")
        expectEqual(refusal()?.contains("mount this node's own"), true)
        try files.remove("/data/topics/t-0")
        expectNil(refusal())
        try files.createDirectory("/data/topics/t-0")
        expectNil(refusal())
    }

    @Test func `the topics volume of an earlier release is adopted once`() throws {
        var released = try open().properties
        released.topicsID = nil
        try released.write(files)
        try files.remove(marker(2))
        try files.createDirectory("/data/topics/t-0")
        expectNil(refusal())
        try files.remove(marker(2))
        expectEqual(refusal()?.hasPrefix("\(marker(2)) is missing"), true)
    }

    @Test func `an id is read as it was written`() {
        for (high, low): (UInt64, UInt64) in [(0, 0), (.max, .max), (0x0123_4567_89AB_CDEF, 42)] {
            let id = KafkaUUID(high: high, low: low)
            expectEqual(KafkaUUID("\(id)"), id)
        }
        expectNil(KafkaUUID(""))
        expectNil(KafkaUUID("AAAAAAAAAAAAAAAAAAAAAB"))
        expectNil(KafkaUUID("AAAAAAAAAAAAAAAAAAAA!A"))
    }
}
