import ClusterSimulation
import Glibc
import Platform

/// `chronik-sim cluster`, `link` and `swarm`: runs of whole clusters, one per seed.
enum ClusterCommand {
    /// Plays the runs, and returns whether all of them passed.
    static func run(_ settings: ClusterSettings) throws(SimError) -> Bool {
        if settings.isEndless || settings.seeds.map({ $0.count > 1 }) ?? false {
            var batch = ClusterBatch(settings)
            return try batch.run()
        }
        TrapReport.install()
        TrapReport.announce(settings.plan.command)
        let start = processorTime
        let (plan, keepsHistory) = (settings.plan, settings.historyPath != nil)
        let narrate: ((String) -> Void)? = settings.isVerbose ? { Output.write($0 + "\n") } : nil
        let outcome =
            if plan.swarm != nil {
                SwarmRun.play(plan, narrate: narrate)
            } else if plan.link != nil {
                LinkRun.play(plan, narrate: narrate)
            } else {
                ClusterRun.play(plan, keepsHistory: keepsHistory, narrate: narrate)
            }
        let spent = processorTime - start
        if let path = settings.historyPath {
            try Output.write(outcome.history.joined(separator: "\n") + "\n", toFile: path)
        }
        if settings.isTallied {
            Output.write(RunTally(outcome, spent).line + "\n")
            return outcome.violations.isEmpty
        }
        for line in outcome.dailyUsage { Output.write(line + "\n") }
        Output.write(describe(outcome, spent))
        guard !outcome.violations.isEmpty else { return true }
        if !settings.isVerbose {
            for line in outcome.lastEvents { Output.write("  \(line)\n") }
        }
        for violation in outcome.violations { Output.write("\(violation)\n") }
        Output.write(RepeatCommand.line(settings.plan.command))
        return false
    }

    static var processorTime: Double { Double(clock()) / Double(CLOCKS_PER_SEC) }

    private static func describe(_ outcome: ClusterOutcome, _ spent: Double) -> String {
        let seconds = outcome.time / 1_000_000_000
        let faultCounts = outcome.faultCounts.map { "\($0.count) \($0.name)" }
        let healed =
            outcome.violations.isEmpty
            ? "whole again after \(outcome.secondsToHeal) s" : "something is wrong"
        let rate = Int(Double(seconds) / max(0.001, spent))
        let security =
            outcome.logins == 0
            ? ""
            : "; \(outcome.securityChanges) changes of users, ACLs and quotas, \(outcome.logins)"
                + " logins, \(outcome.renewals) renewals, \(outcome.refusals) refusals"
        let workloads = [
            (outcome.deliveries, "deliveries to share groups"),
            (outcome.schemas, "schemas registered"),
            (outcome.tasks, "tasks assigned"),
        ].filter { $0.0 > 0 }.map { "; \($0.0) \($0.1)" }.joined()
        return """
            faults \(outcome.faults.text): \(faultCounts.joined(separator: ", "))
            \(seconds) s, \(outcome.steps) events, \(outcome.episodes) fault episodes; \
            \(outcome.responseCount) responses, \(outcome.produced) records sent, \
            \(outcome.acknowledged) batches acknowledged, \(outcome.polled) records read, \
            \(outcome.commits) offsets and \(outcome.transactions) transactions committed, \
            \(outcome.topics) topics created, \(outcome.leaders) leaders\(security)\(workloads)
            reached \(Marks.text(outcome.reached))
            \(healed); \(rate) simulated seconds a second of one core; trace \(outcome.trace)

            """
    }
}

/// The statistics of runs, which can be added up.
struct RunFigures {
    var milliseconds = 0
    var spentMilliseconds = 0
    var steps = 0
    var records = 0
    var acknowledged = 0
    var responseCount = 0
    var episodes = 0
    var faultCounts = 0
    var leaders = 0

    init() {}

    init(_ outcome: ClusterOutcome, _ spent: Double) {
        milliseconds = Int(outcome.time / 1_000_000)
        spentMilliseconds = Int(spent * 1_000)
        steps = outcome.steps
        records = outcome.produced
        acknowledged = outcome.acknowledged
        responseCount = outcome.responseCount
        episodes = outcome.episodes
        faultCounts = outcome.faultCount
        leaders = outcome.leaders
    }

    private typealias Figure = any WritableKeyPath<RunFigures, Int> & Sendable
    /// All figures, in their order in a tally line.
    private static let all: [Figure] = [
        \.milliseconds, \.spentMilliseconds, \.steps, \.records, \.acknowledged, \.responseCount,
        \.episodes, \.faultCounts, \.leaders,
    ]
    static var count: Int { all.count }

    init?(_ numbers: [Int]) {
        guard numbers.count == Self.count else { return nil }
        for (figure, number) in zip(Self.all, numbers) { self[keyPath: figure] = number }
    }

    var numbers: [Int] { Self.all.map { self[keyPath: $0] } }

    mutating func add(_ other: RunFigures) {
        for figure in Self.all { self[keyPath: figure] += other[keyPath: figure] }
    }

    var hours: Double { Double(milliseconds) / 3_600_000 }

    var text: String {
        let rate = milliseconds / max(1, spentMilliseconds)
        return """
            \(Double(Int(hours * 100)) / 100) cluster-hours, \(rate) simulated seconds a second of \
            one core; \(episodes) fault episodes with \(faultCounts) faults, \(leaders) leaders \
            elected, \(responseCount) responses, \(acknowledged) batches acknowledged of \
            \(records) records
            """
    }
}

/// The result of one run, as a line that another process parses.
struct RunTally {
    var figures: RunFigures
    var trace: String
    /// Rare paths that were taken, as `name=count` with commas between.
    var marks: String
    /// The first rule that was violated; empty if none was.
    var rule: String

    init(_ outcome: ClusterOutcome, _ spent: Double) {
        figures = RunFigures(outcome, spent)
        trace = outcome.trace
        marks = outcome.marks.map { "\($0.mark.rawValue)=\($0.count)" }.joined(separator: ",")
        rule = outcome.violations.first.map { String($0.prefix { $0 != ":" }) } ?? ""
    }

    var line: String {
        let numbers = figures.numbers.map(String.init).joined(separator: " ")
        return "tally \(numbers) \(trace) \(marks) \(rule)"
    }

    init?(line: Substring) {
        let last = RunFigures.count + 3
        let words = line.split(separator: " ", maxSplits: last, omittingEmptySubsequences: false)
        guard words.count == last + 1, words[0] == "tally",
            let figures = RunFigures(words[1...RunFigures.count].compactMap { Int($0) })
        else { return nil }
        self.figures = figures
        trace = String(words[last - 2])
        marks = String(words[last - 1])
        rule = String(words[last])
    }
}

/// Formats the rare paths and how often they were taken.
enum Marks {
    static func text(_ marks: [(name: String, count: Int)]) -> String {
        marks.map { "\($0.name) \($0.count)" }.joined(separator: ", ")
    }
}

extension ClusterOutcome {
    /// The rare paths that were taken.
    fileprivate var reached: [(name: String, count: Int)] {
        marks.filter { $0.count > 0 }.map { ($0.mark.rawValue, $0.count) }
    }
}
