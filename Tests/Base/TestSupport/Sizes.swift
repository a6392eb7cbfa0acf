import Glibc

/// How much work a test does: `full` in `make test-long` and in its file's turn, else `small`.
///
/// All sizes of a file change together, because they often depend on each other.
package func sized<Size>(_ small: Size, full: Size, file: StaticString = #fileID) -> Size {
    Rotation.current.isFull(in: "\(file)") ? full : small
}

/// The choices that change from commit to commit, so that the gates reach all of them in time.
package struct Rotation: Sendable {
    /// Of this many consecutive seeds, one gives a file its full sizes.
    package static let period: UInt64 = 10

    /// Their full sizes take minutes, or add nothing to what they rotate themselves.
    private static let neverFull: Set = [
        "BalancingTests/BalancerTests.swift", "BrokerTests/DamagedFileMatrixTests.swift",
        "ClusterSimulationTests/UpgradeSimulationTests.swift",
    ]

    package static let current = Rotation(
        seed: getenv("COMMIT_SEED").flatMap { UInt64(String(cString: $0)) } ?? 0,
        testSize: getenv("TEST_SIZE").map { String(cString: $0) }
    )

    /// `COMMIT_SEED`, from which fresh seeds derive.
    package let seed: UInt64
    private let testSize: String?

    package init(seed: UInt64, testSize: String? = nil) {
        (self.seed, self.testSize) = (seed, testSize)
    }

    /// One of `0..<count`; consecutive seeds give a file each in turn.
    package func turn(of file: String, among count: UInt64) -> UInt64 {
        // FNV-1a, since Swift's own hashes differ between processes.
        let hash = file.utf8.reduce(14_695_981_039_346_656_037 as UInt64) {
            ($0 ^ UInt64($1)) &* 1_099_511_628_211
        }
        return ((hash >> 32) % count + seed % count) % count
    }

    package func isFull(in file: String) -> Bool {
        if testSize == "full" { return true }
        guard testSize != "small", !Self.neverFull.contains(file) else { return false }
        return testSize == "rotated" || turn(of: file, among: Self.period) == 0
    }
}
