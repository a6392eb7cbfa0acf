import Bytes
import Platform
import TestSupport
import Testing

@testable import Links

struct BatchFingerprintTests {
    private let ours = BatchFingerprint(offsets: 10...14, recordCount: 5, checksum: 1)

    @Test(arguments: [false, true])
    func `other records at the same offsets are found`(isCompacted: Bool) {
        let refilled = BatchFingerprint(offsets: 10...14, recordCount: 5, checksum: 2)
        expectTrue(ours.contradicts(refilled, isCompacted: isCompacted))
        expectTrue(!ours.contradicts(ours, isCompacted: isCompacted))
    }

    @Test func `only compaction explains a batch with other offsets`() {
        let theirs = BatchFingerprint(offsets: 14...14, recordCount: 1, checksum: 2)
        expectTrue(ours.contradicts(theirs, isCompacted: false))
        expectTrue(!ours.contradicts(theirs, isCompacted: true))
    }

    @Test(arguments: [false, true])
    func `an earlier compaction explains a batch with fewer records`(isCompacted: Bool) {
        let thinned = BatchFingerprint(offsets: 10...14, recordCount: 2, checksum: 2)
        expectTrue(!ours.contradicts(thinned, isCompacted: isCompacted))
        expectTrue(!thinned.contradicts(ours, isCompacted: isCompacted))
    }

    @Test func `a header that is cut, or whose offsets overflow, has no fingerprint`() {
        var header = [UInt8](repeating: 0, count: 61)
        (header[7], header[16], header[26]) = (10, 2, 4)
        expectEqual(BatchFingerprint(ByteSlice(header))?.offsets, 10...14)
        expectNil(BatchFingerprint(ByteSlice(header).prefix(60)))
        header.replaceSubrange(0..<8, with: [0x7f] + [UInt8](repeating: 0xff, count: 7))
        expectNil(BatchFingerprint(ByteSlice(header)))
    }
}
