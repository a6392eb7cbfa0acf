import Bytes
import Platform
import TestSupport
import Testing

@testable import WriteAheadLog

struct RecoveryTests {
    private func file(_ sequence: UInt64) -> String { "/wal/" + FileName.log(sequence) }

    /// A log of some files, not closed.
    private func someLog(_ batches: Int = 60) throws -> LogHarness {
        let harness = LogHarness()
        try harness.open()
        for _ in 0..<batches { harness.write(2) }
        return harness
    }

    private func lastPosition(_ harness: LogHarness) throws -> WALPosition {
        try unwrap(harness.positions[harness.acknowledged - 1])
    }

    @Test func `an empty directory becomes an empty log`() throws {
        let harness = LogHarness()
        try harness.open()
        #expect(harness.found.isEmpty)
        try harness.open()
        #expect(harness.found.isEmpty)
        expectEqual(harness.paths, [file(1)])
    }

    @Test func `a start reads large batches once, and a file that is not begun too`() throws {
        let harness = LogHarness()
        harness.configuration = WALConfiguration(directory: "/wal", fileBytes: 8 << 20)
        harness.configuration.firstFileBytes = 8 << 20
        try harness.open()
        repeat { harness.write(600) } while try lastPosition(harness).offset < 6 << 20
        try #require(harness.logSizes == [Int](repeating: 8 << 20, count: 2))
        let (all, before) = (harness.submitted, harness.files.bytesRead)
        try harness.open()
        expectEqual(harness.found, all)
        // The last batch is read again to be made durable, and the header and the end of its file.
        #expect(harness.files.bytesRead - before <= 19 << 20)
    }

    @Test func `a small record that is read back does not keep its block in memory`() throws {
        let harness = try someLog()
        let log = try unwrap(harness.log)
        let small = (0..<120).compactMap { harness.positions[$0] }.filter { $0.length < 1_000 }
        try #require(!small.isEmpty)
        for payload in try log.read(small) {
            expectEqual((payload.owner as? InlineBytes)?.header, payload.count)
        }
    }

    @Test func `a torn tail is cut, and the log goes on there`() throws {
        let harness = try someLog()
        let torn = try lastPosition(harness)
        harness.files.change(file(torn.file)) { $0[torn.offset + 20] ^= 0x40 }
        try harness.open()
        expectEqual(harness.found, Array(0..<118))
        for _ in 0..<20 { harness.write(1) }
        let all = harness.submitted
        try harness.open()
        expectEqual(harness.found, all)
    }

    @Test func `damage before a valid batch is refused`() throws {
        let harness = try someLog()
        for number in [0, 16, 60, 116] {
            let copy = LogHarness(harness.files.duplicate())
            let position = try unwrap(harness.positions[number])
            copy.files.change(file(position.file)) { $0[position.offset + 41] ^= 1 }
            #expect {
                try copy.open()
            } throws: { error in
                guard case .damaged(let path, let offset, let remedy) = error as? WALError else {
                    return false
                }
                return path == file(position.file)
                    && offset == WALBlock.roundedDown(position.offset) && !remedy.isEmpty
            }
            // Nothing was touched.
            copy.files.change(file(position.file)) { $0[position.offset + 41] ^= 1 }
            try copy.open()
            expectEqual(copy.found, Array(0..<120))
        }
    }

    @Test func `after a clean shutdown damage to the last batch is refused`() throws {
        let harness = try someLog()
        let last = try lastPosition(harness)
        expectNil(harness.close())
        let intact = harness.files.duplicate()
        harness.files.change(file(last.file)) { $0[last.offset + 1] ^= 1 }
        #expect(throws: WALError.self) { try harness.open() }
        harness.files.change(file(last.file)) { $0.removeLast($0.count - last.offset) }
        #expect(throws: WALError.self) { try harness.open() }
        let again = LogHarness(intact)
        try again.open()
        expectEqual(again.found, Array(0..<120))
    }

    @Test func `the marker of a clean shutdown is gone before anything is written`() throws {
        let harness = try someLog()
        expectNil(harness.close())
        expectTrue(harness.files.exists("/wal/clean-shutdown"))
        try harness.open()
        expectTrue(!harness.files.exists("/wal/clean-shutdown"))
        harness.write(3)
        try harness.open()
        expectEqual(harness.found, Array(0..<123))
    }

    @Test func `a damaged marker is discarded, and the log is read as after a crash`() throws {
        let harness = try someLog(3)
        expectNil(harness.close())
        harness.files.change("/wal/clean-shutdown") { $0[20] ^= 1 }
        try expectEqual(harness.open().discardedFiles, ["clean-shutdown"])
        expectEqual(harness.found, Array(0..<6))
    }

    @Test func `a missing file in the middle is refused`() throws {
        let harness = try someLog(120)
        let middle = try lastPosition(harness).file - 2
        try harness.files.remove(file(middle))
        #expect(throws: WALError.self) { try harness.open() }
    }

    @Test func `a file whose name is another's is refused`() throws {
        let harness = try someLog(120)
        let last = try lastPosition(harness).file
        try harness.files.rename(file(last - 1), to: file(last + 7))
        #expect(throws: WALError.self) { try harness.open() }
    }

    @Test func `a damaged file header is refused`() throws {
        let harness = try someLog()
        harness.files.change(file(2)) { $0[17] ^= 1 }
        #expect(throws: WALError.self) { try harness.open() }
    }

    @Test func `a later format is refused as such`() throws {
        let harness = try someLog()
        harness.files.change(file(1)) { bytes in
            bytes[8] = 9
            bytes.withUnsafeMutableBytes { all in
                let checksum = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: all[0..<32]))
                all.storeBytes(of: checksum.littleEndian, toByteOffset: 32, as: UInt32.self)
            }
        }
        #expect(throws: WALError.unsupportedFormat(file: file(1), version: 9)) {
            try harness.open()
        }
    }

    @Test func `a file shorter than it was made is used as far as it goes`() throws {
        let harness = LogHarness.spacious()
        try harness.open()
        for _ in 0..<4 { harness.write(2) }
        // What is left shows that no batch followed.
        let end = WALBlock.roundedUp(try lastPosition(harness).end) + BatchHeader.size
        harness.files.change(file(1)) { $0.removeLast($0.count - end) }
        try harness.open()
        expectEqual(harness.found, Array(0..<8))
        for _ in 0..<40 { harness.write(1) }
        try harness.open()
        expectEqual(harness.found, Array(0..<48))
    }

    @Test func `leftovers of making and recycling files are cleared away or used`() throws {
        let harness = try someLog(3)
        _ = try harness.files.open("/wal/" + FileName.new(77), .create)
        let free = "/wal/" + FileName.free(0)
        let file = try harness.files.open(free, .create)
        let rubbish = ByteSlice([UInt8](repeating: 0xAB, count: 20_000))
        try rubbish.withUnsafeBytes { (bytes) throws(FileError) in try file.write(bytes, at: 0) }
        try harness.open()
        expectTrue(!harness.files.exists("/wal/" + FileName.new(77)))
        for _ in 0..<60 { harness.write(2) }
        expectTrue(!harness.files.exists(free))
        let all = harness.submitted
        try harness.open()
        expectEqual(harness.found, all)
    }

    @Test func `batches of an earlier use of a file are never taken for its own`() throws {
        let harness = try someLog(120)
        guard let log = harness.log else { return }
        log.release(before: try lastPosition(harness).file)
        harness.machine.settle()
        for round in 0..<30 {
            harness.write(3)
            let copy = LogHarness(seed: UInt64(round), harness.files.duplicate())
            try copy.open()
            let found: [Int] = copy.found.suffix(3)
            let submitted: [Int] = harness.submitted.suffix(3)
            expectEqual(found, submitted)
        }
    }

    /// A second log with the same writes stands for a client that predicts all bytes but the salt.
    ///
    /// A torn write can leave such a client's payload at the end of the log.
    @Test(arguments: [false, true])
    func `an imitated batch is taken only if it has the file's salt`(hasSalt: Bool) throws {
        let (harness, imitator) = (LogHarness(seed: 1), LogHarness(seed: hasSalt ? 1 : 2))
        for log in [harness, imitator] {
            log.configuration.termHeadroom = .max
            try log.open()
            log.submitSmall()
            log.machine.settle()
        }
        let own = harness.submitted
        let number = imitator.submitSmall()
        imitator.machine.settle()
        let position = try unwrap(imitator.positions[number])
        try expectEqual(position.file, unwrap(harness.positions[own[0]]).file)
        let start = WALBlock.roundedDown(position.offset)
        let block = start..<start + WALBlock.size
        let imitation = imitator.files.contents(file(position.file))[block]
        harness.files.change(file(position.file)) { $0.replaceSubrange(block, with: imitation) }
        try harness.open()
        expectEqual(harness.found, hasSalt ? own + [number] : own)
    }

    @Test func `a batch torn and replaced leaves nothing that could be mistaken`() throws {
        let harness = LogHarness()
        try harness.open()
        harness.write(5)
        harness.write(300)
        // The header survives and the rest does not: the batch is cut, its header stays.
        let torn = try unwrap(harness.positions[250])
        harness.files.change(file(torn.file)) { $0[torn.offset + 2] ^= 1 }
        try harness.open()
        expectEqual(harness.found, Array(0..<5))
        harness.files.cutAt = harness.files.operations + 1
        harness.submit(300)
        harness.machine.drain()
        var generator = SeededGenerator(seed: 5)
        harness.files.restart(&generator)
        try harness.open()
        expectEqual(harness.found, Array(0..<5))
    }

    @Test func `an owner that cannot take a record ends recovery with its place`() throws {
        let harness = try someLog(3)
        #expect {
            try GroupCommitWAL.open(
                harness.configuration,
                files: harness.files,
                worker: harness.machine.writing,
                preparer: harness.machine.preparing,
                clock: harness.machine.clock,
                generator: SeededGenerator(seed: 1)
            ) { _, _, _ in throw TestRecord.Wrong(found: "nothing") }
        } throws: { error in
            guard case .rejected(let path, 4152, _) = error as? WALError else { return false }
            return path == file(1)
        }
    }

    @Test func `scanning arbitrary bytes finds what is intact and never traps`() throws {
        let harness = try someLog(10)
        let bytes = harness.files.contents(file(1))
        var count = 0
        WALRecovery.scan(ByteSlice(bytes)) { header, payload, _ in
            let number = try TestRecord.number(of: header, payload)
            expectEqual(number, count)
            count += 1
        }
        #expect(count > 0)
        var generator = SeededGenerator(seed: 11)
        for _ in 0..<300 {
            var copy = bytes
            for _ in 0...generator.below(20) {
                copy[generator.below(copy.count)] = UInt8(truncatingIfNeeded: generator.next())
            }
            copy.removeLast(generator.below(copy.count))
            WALRecovery.scan(ByteSlice(copy)) { header, payload, _ in
                _ = try TestRecord.number(of: header, payload)
            }
        }
    }

    @Test(arguments: 1...10)
    func `a file whose name a killed process left unsynced keeps what is written to it`(
        _ seed: UInt64
    ) throws {
        var generator = SeededGenerator(seed: seed)
        let harness = LogHarness(seed: seed)
        let noDirectorySync: (FaultyFileSystem.Operation, String) -> FileError.Reason? = {
            operation,
            _ in operation == .syncDirectory ? .inputOutput : nil
        }
        try harness.open()
        harness.files.failure = noDirectorySync
        for _ in 0..<200 where !harness.files.paths.contains("/wal/0000000000000002.wal") {
            harness.write()
        }
        try #require(harness.files.paths.contains("/wal/0000000000000002.wal"))
        harness.files.failure = { _, _ in nil }
        harness.files.comeBack()

        try harness.open()
        harness.files.failure = noDirectorySync
        for _ in 0..<400 where harness.positions.values.allSatisfy({ $0.file < 2 }) {
            harness.write()
        }
        try #require(harness.positions.values.contains { $0.file == 2 })
        harness.files.failure = { _, _ in nil }
        harness.files.restart(&generator)
        let (kept, durable) = (harness.submitted, harness.acknowledged)
        try harness.open()
        expectEqual(harness.found, Array(kept.prefix(harness.found.count)))
        #expect(harness.found.count >= durable)
    }
}
