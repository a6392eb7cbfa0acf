import ClusterSimulation
import Glibc

/// Plays many runs, each in its own process, so that a run that traps counts as just one failure.
struct ClusterBatch {
    private let settings: ClusterSettings
    private var runs = 0
    private var figures = RunFigures()
    /// The violated rules, each with its seeds.
    private var found: [(rule: String, seeds: [UInt64])] = []
    private var lastProgress = 0
    /// Rare paths, and in how many runs they were taken.
    private var marks: [(name: String, count: Int)] = []
    private var pairs = FeaturePairs()

    init(_ settings: ClusterSettings) { self.settings = settings }

    mutating func run() throws(SimError) -> Bool {
        var next = settings.plan.seed
        let last = settings.isEndless ? UInt64.max : settings.seeds?.upperBound ?? next
        var taken = next
        var inFlight: [(seed: UInt64, process: Subprocess)] = []
        // The runs that have ended before an earlier seed, which is reported first.
        var ended: [UInt64: (text: String, succeeded: Bool)] = [:]
        while true {
            while inFlight.count < settings.processes, next <= last, goesOn {
                inFlight.append((next, try Subprocess.start(settings.arguments(seed: next))))
                next += 1
            }
            guard !inFlight.isEmpty else { break }
            let index = Subprocess.awaitAny(of: inFlight.map(\.process))
            let (seed, process) = inFlight.remove(at: index)
            ended[seed] = try process.finish()
            while let end = ended.removeValue(forKey: taken) {
                take(taken, end)
                taken += 1
            }
            showProgress()
        }
        Output.write(text)
        if let first = found.first?.seeds.first {
            var plan = settings.plan
            plan.seed = first
            Output.write(RepeatCommand.line(plan.command))
        }
        return found.isEmpty
    }

    /// An endless batch stops at its first violation.
    private var goesOn: Bool { !settings.isEndless || found.isEmpty }

    private mutating func take(_ seed: UInt64, _ end: (text: String, succeeded: Bool)) {
        runs += 1
        let tally = end.text.split(separator: "\n").compactMap { RunTally(line: $0) }.last
        if let tally {
            figures.add(tally.figures)
            add(tally.marks)
        }
        if settings.isTallied {
            Output.write("\(seed) \(tally?.trace ?? "-") \(tally?.rule ?? "stopped itself")\n")
        }
        guard !end.succeeded else { return }
        let rule = tally?.rule ?? "stopped itself"
        if !settings.isTallied { Output.write("seed \(seed): \(rule)\n") }
        if let index = found.firstIndex(where: { $0.rule == rule }) {
            found[index].seeds.append(seed)
        } else {
            found.append((rule, [seed]))
        }
    }

    private mutating func add(_ text: String) {
        var reached: Set<String> = []
        defer { pairs.add(reached) }
        for (index, part) in text.split(separator: ",").enumerated() {
            let words = part.split(separator: "=")
            guard words.count == 2, let count = Int(words[1]) else { continue }
            if index >= marks.count { marks.append((String(words[0]), 0)) }
            guard count > 0 else { continue }
            marks[index].count += 1
            reached.insert(marks[index].name)
        }
    }

    private mutating func showProgress() {
        let now = time(nil)
        guard now - lastProgress >= 10, !settings.isTallied else { return }
        if lastProgress > 0 { Output.write(progress + "\n") }
        lastProgress = now
    }

    private var progress: String { "\(runs) runs: \(figures.text)" }

    private var text: String {
        var lines = [progress]
        for (rule, seeds) in found.sorted(by: { $0.seeds.count > $1.seeds.count }) {
            let some = seeds.prefix(8).map(String.init).joined(separator: ", ")
            lines.append("\(rule): \(seeds.count) of \(runs) seeds, among them \(some)")
        }
        lines.append("runs that reached " + Marks.text(marks.filter { $0.count > 0 }))
        let missing = marks.filter { $0.count == 0 }.map(\.name)
        if !missing.isEmpty { lines.append("no run reached " + missing.joined(separator: ", ")) }
        if settings.plan.swarm != nil { lines.append(pairs.text) }
        if found.isEmpty { lines.append("nothing was found") }
        return lines.joined(separator: "\n") + "\n"
    }
}
