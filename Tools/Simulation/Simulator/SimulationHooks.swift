import Platform

extension CoverageMark {
    /// Hit once by a run in which other work overtook a task at an `await`.
    package static let awaitInterleaved = Self("await-interleaved")

    package static let simulatorMarks: [Self] = [awaitInterleaved]
}
