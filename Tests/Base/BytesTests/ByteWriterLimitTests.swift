import Bytes
import TestSupport
import Testing

struct ByteWriterLimitTests {
    @Test(arguments: [64, 1_000, 100_000])
    func `bytes up to the limit are kept whole`(limit: Int) {
        var writer = ByteWriter(capacity: 64, limit: limit)
        let bytes = (0..<limit).map { UInt8(truncatingIfNeeded: $0) }
        for byte in bytes { writer.write(byte) }
        let exceeds = writer.exceedsLimit
        let written = writer.finishContiguous()
        expectTrue(!exceeds)
        expectTrue(written.array == bytes)
    }

    @Test(arguments: [10, 64, 1_000, 100_000])
    func `one byte more exceeds it`(limit: Int) {
        var writer = ByteWriter(capacity: 64, limit: limit)
        for _ in 0...limit { writer.write(UInt8(1)) }
        let exceeds = writer.exceedsLimit
        expectTrue(exceeds)
    }

    @Test func `spliced slices count`() {
        var writer = ByteWriter(capacity: 64, limit: 5_000)
        writer.write(ByteSlice([UInt8](repeating: 1, count: 5_001)))
        let exceeds = writer.exceedsLimit
        expectTrue(exceeds)
    }

    @Test func `what goes past the limit is not kept`() {
        var writer = ByteWriter(capacity: 64, limit: 100_000)
        let text = String(repeating: "x", count: 4_096)
        var most = 0
        for _ in 0..<10_000 {
            writer.write(utf8: text)
            most = max(most, writer.count)
        }
        let exceeds = writer.exceedsLimit
        expectTrue(exceeds)
        expectTrue(most <= 100_000)
    }
}
