/// Checks that a `RaftLogStorage` meets its contract; usable with any test framework.
///
/// Each scenario creates a storage, changes it as a replica may, and reads all of it back after
/// every call. If the fixture can reopen its storage, the suite also crashes it, after syncs and
/// between them.
public struct RaftLogStorageSuite: Sendable {
    /// The statistics of a successful run.
    public struct Report: Equatable, Sendable {
        public internal(set) var scenarios = 0
        /// The number of calls that changed the storage.
        public internal(set) var changes = 0
        /// The number of crashes; 0 if the fixture cannot reopen its storage, so durability is
        /// unchecked.
        public internal(set) var crashes = 0
    }

    /// The first violation of the storage contract.
    public struct Violation: Error, Equatable, Sendable, CustomStringConvertible {
        /// The name of a fixed scenario, or the seed of a random one.
        public let scenario: String
        /// The call after which the violation was detected.
        public let call: String
        public let reason: String

        public var description: String { "\(scenario): after \(call): \(reason)" }
    }

    /// The seeds of the random scenarios, which run after the fixed scenarios.
    public var seeds: Range<UInt64> = 0..<5
    /// The longest that a sync may take or entries may be `temporarilyUnavailable`; one minute by
    /// default.
    public var timeout = StorageWaiter.defaultTimeout

    private let fixture: RaftLogStorageFixture

    public init(_ fixture: RaftLogStorageFixture) { self.fixture = fixture }

    /// Runs all scenarios on the calling thread, which blocks while it waits for a sync.
    ///
    /// - Returns: The statistics of the run.
    /// - Throws: The first violation.
    @discardableResult
    public func run() throws(Violation) -> Report {
        var report = Report()
        for scenario in LogStorageScenario.fixed { try play(scenario, into: &report) }
        for seed in seeds { try play(.random(seed: seed), into: &report) }
        return report
    }

    private func play(_ scenario: LogStorageScenario, into report: inout Report) throws(Violation) {
        var lastCall = "make()"
        do {
            let driver = LogStorageDriver(
                try fixture.make(),
                waiter: StorageWaiter(timeout: timeout)
            )
            defer { lastCall = driver.lastCall }
            try driver.begin(after: scenario.base)
            try scenario.play(driver)
            report.scenarios += 1
            report.changes += driver.calls
            report.crashes += driver.crashes
        } catch {
            throw Violation(scenario: scenario.name, call: lastCall, reason: "\(error)")
        }
    }
}
