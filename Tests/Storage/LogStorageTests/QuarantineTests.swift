import Bytes
import Glibc
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

struct QuarantineTests {
    private static let names = ["checkpoint", "snapshot-7/0.log"]

    private func disk(seed: UInt64 = 1) throws -> SimulatedFileSystem {
        let files = SimulatedFileSystem(Simulation(seed: seed))
        try fill(files)
        return files
    }

    private func fill(_ files: SimulatedFileSystem) throws {
        try files.createDirectory("/data/topics/t-0/snapshot-7")
        for name in Self.names {
            try files.replaceAtomically("/data/topics/t-0/" + name, with: ByteSlice(name))
        }
    }

    @Test func `files keep their paths below numbered entries`() throws {
        let files = try disk()
        let quarantine = Quarantine(dataDirectory: "/data", files: files)
        try expectEqual(quarantine.move(["/data/topics/t-0"]), "/data/quarantine/0001")
        expectEqual(files.paths, Self.names.map { "/data/quarantine/0001/topics/t-0/" + $0 })
        try fill(files)
        try expectEqual(quarantine.move(["/data/topics/t-0/checkpoint"]), "/data/quarantine/0002")
        expectEqual(quarantine.bytes, 26 + 10)
        try files.removeTree("/data/quarantine/0001")
        quarantine.measure()
        expectEqual(quarantine.bytes, 10)
    }

    @Test func `an entry is found again only while it links the directory's segments`() throws {
        let (files, directory) = (try disk(), "/data/topics/t-0")
        let quarantine = Quarantine(dataDirectory: "/data", files: files)
        func found() -> String? { quarantine.entry(linking: directory, filesEndingWith: ".log") }
        try files.replaceAtomically(directory + "/0.log", with: ByteSlice("first"))
        expectNil(found())
        let entry = try quarantine.preserve([directory])
        try files.replaceAtomically(directory + "/checkpoint", with: ByteSlice("later"))
        expectEqual(found(), entry)
        try files.replaceAtomically(directory + "/0.log", with: ByteSlice("other"))
        expectNil(found())
        try expectEqual(quarantine.preserve([directory]), found())
        try files.replaceAtomically(directory + "/5.log", with: ByteSlice("next"))
        expectNil(found())
    }

    @Test(arguments: 1...24)
    func `a power cut during a move loses no file`(cut: Int) throws {
        let files = try disk(seed: UInt64(cut))
        files.changesUntilPowerCut = cut
        _ = try? Quarantine(dataDirectory: "/data", files: files).move(["/data/topics/t-0"])
        files.powerOn()
        for name in Self.names {
            let places = ["/data", "/data/quarantine/0001"].map { "\($0)/topics/t-0/\(name)" }
            expectTrue(places.contains { files.contents($0) == Array(name.utf8) })
        }
    }

    @Test func `files of another volume stay on it`() throws {
        let files = try disk()
        files.failure = { operation, _ in
            let isAcross = operation == .link && !files.exists("/data/topics/quarantine")
            return isAcross ? .other(errno: EXDEV) : nil
        }
        let quarantine = Quarantine(dataDirectory: "/data", files: files)
        try expectEqual(quarantine.move(["/data/topics/t-0"]), "/data/topics/quarantine/0001")
        expectTrue(try files.list("/data/quarantine").isEmpty)
        expectEqual(quarantine.bytes, 26)
        files.failure = nil
    }

    @Test func `above a quarter of the volume it takes nothing and deletes nothing`() throws {
        let files = try disk()
        let quarantine = Quarantine(dataDirectory: "/data", files: files)
        try quarantine.move(["/data/topics/t-0"])
        try fill(files)
        let before = files.paths
        files.capacity = 4 * 25
        #expect(throws: FileError.self) { try quarantine.move(["/data/topics/t-0"]) }
        expectEqual(files.paths, before)
        files.capacity = 4 * 26
        try quarantine.move(["/data/topics/t-0"])
        expectTrue(!files.exists("/data/topics/t-0"))
    }
}
