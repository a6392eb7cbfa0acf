import TestSupport
import Testing

struct RotationTests {
    private let files = (0..<200).map { "SomeTests/File\($0).swift" }

    @Test func `ten consecutive seeds give each file its full sizes once, and none gives many`() {
        let turns = (77..<87).map { (seed: UInt64) in files.filter(Rotation(seed: seed).isFull) }
        expectEqual(turns.joined().sorted(), files.sorted())
        expectEqual(turns.count { $0.count > files.count / 5 }, 0)
    }

    @Test func `a size that is asked for overrides the turn, and a dear file has none`() {
        let dear = "BalancingTests/BalancerTests.swift"
        func count(_ size: String?, _ seed: UInt64 = 0) -> Int {
            (files + [dear]).count(where: Rotation(seed: seed, testSize: size).isFull)
        }
        expectEqual([count("small"), count("rotated"), count("full")], [0, 200, 201])
        expectEqual((0..<Rotation.period).map { count(nil, $0) }.reduce(0, +), 200)
    }
}
