import TestSupport
import Testing

@testable import Platform

struct MetricsTests {
    private let registry = MetricsRegistry()

    @Test func `a sum of times that is full goes on from 0`() {
        let latencies = LatencyHistogram()
        for _ in 0..<3 { latencies.record(.max) }
        expectEqual(latencies.histogram.snapshot.total, 3)
    }

    @Test func `counters, gauges and sampled values are printed by name`() {
        let requests = registry.counter("requests_total", "Requests.", labels: ["api": "Fetch"])
        let other = registry.counter("requests_total", "Requests.", labels: ["api": "Produce"])
        let open = registry.gauge("connections", "Open connections.")
        registry.sampled("bytes_total", "Bytes.", kind: .counter) { 1.5 }
        requests.increment()
        requests.increment(by: 41)
        other.increment()
        open.add(3)
        open.add(-1)
        expectEqual(
            registry.prometheusText(),
            """
            # HELP bytes_total Bytes.
            # TYPE bytes_total counter
            bytes_total 1.5
            # HELP connections Open connections.
            # TYPE connections gauge
            connections 2
            # HELP requests_total Requests.
            # TYPE requests_total counter
            requests_total{api="Fetch"} 42
            requests_total{api="Produce"} 1

            """
        )
        open.set(-7)
        expectEqual(open.current, -7)
        expectEqual(requests.current, 42)
    }

    @Test func `a label's value is quoted`() {
        _ = registry.gauge("g", "G.", labels: ["a": "x\"\\\n", "b": ""])
        expectTrue(registry.prometheusText().contains(#"g{a="x\"\\\n",b=""} 0"#))
    }

    @Test func `a histogram counts into buckets that hold all below them`() throws {
        let histogram = registry.histogram("latency_seconds", "L.", labels: ["p": "q"])
        let latencies: [Int64] = [-5, 0, 999, 1_999, 2_000, 3_000_000, 60_000_000_000]
        for nanoseconds in latencies { histogram.record(nanoseconds) }
        let lines = registry.prometheusText().split(separator: "\n")
        expectEqual(lines[1], "# TYPE latency_seconds histogram")
        expectEqual(lines[2], #"latency_seconds_bucket{p="q",le="2e-06"} 5"#)
        expectEqual(lines[3], #"latency_seconds_bucket{p="q",le="4e-06"} 5"#)
        expectTrue(lines.contains(#"latency_seconds_bucket{p="q",le="+Inf"} 7"#))
        expectEqual(lines.last, #"latency_seconds_count{p="q"} 7"#)
        let counts = try lines.filter { $0.contains("_bucket") }.map { line in
            try #require(line.split(separator: " ").last.flatMap { Int($0) })
        }
        expectTrue(counts == counts.sorted() && counts.count == 26 && counts[24] == 6)
        let sum = try unwrap(lines.first { $0.contains("_sum") }?.split(separator: " ").last)
        #expect(abs((Double(sum) ?? 0) - 60.003005998) < 1e-6)
    }

    @Test func `a bucket holds what is exactly at its bound`() {
        let sizes = registry.histogram("size_bytes", "S.", first: 4, bounds: 3)
        for amount: Int64 in [0, 4, 5, 8, 9, 16, 17, 1 << 60] { sizes.record(amount) }
        let text = registry.prometheusText()
        let expected: [String] = [
            #"size_bytes_bucket{le="4"} 2"#, #"size_bytes_bucket{le="8"} 4"#,
            #"size_bytes_bucket{le="16"} 6"#, #"size_bytes_bucket{le="+Inf"} 8"#,
            "size_bytes_count 8",
        ]
        for line in expected { expectTrue(text.contains(line + "\n"), "\(text)") }
    }

    @Test func `help and labels know only the format's own escapes`() {
        _ = registry.gauge("g", "A \"b\"\\\n\tc.", labels: ["a": "\t\u{1}é\n"])
        let text = registry.prometheusText()
        expectTrue(text.hasPrefix("# HELP g A \"b\"\\\\\\n\tc.\n# TYPE g gauge\n"))
        expectTrue(text.hasSuffix("g{a=\"\t\u{1}é\\n\"} 0\n"))
    }

    @Test func `the same name and labels are one metric`() {
        let first = registry.counter("c_total", "C.", labels: ["a": "1"])
        let second = registry.counter("c_total", "C.", labels: ["a": "1"])
        #expect(first === second)
        registry.remove("c_total", labels: ["a": "2"])
        expectContains(registry.prometheusText(), "c_total{a=\"1\"} 0\n")
        registry.remove("c_total", labels: ["a": "1"])
        #expect(registry.prometheusText().isEmpty)
    }

    @Test func `collected members are named anew each time`() {
        let gauge = Gauge()
        registry.collected("lag", "L.", kind: .gauge, labels: ["topic", "partition"]) {
            (0..<Int(gauge.current)).map { .init(["t\"", "\($0)"], Double($0) / 2) }
        }
        expectEqual(registry.prometheusText(), "# HELP lag L.\n# TYPE lag gauge\n")
        gauge.set(2)
        expectTrue(
            registry.prometheusText().hasSuffix(
                """
                lag{topic="t\\"",partition="0"} 0
                lag{topic="t\\"",partition="1"} 0.5

                """
            )
        )
    }

    @Test(arguments: [
        (Double.infinity, "+Inf"), (-.infinity, "-Inf"), (.nan, "NaN"), (0, "0"), (-0.5, "-0.5"),
        (1e300, "1e+300"), (9_007_199_254_740_992, "9007199254740992"),
    ])
    func `numbers are written as the format has them`(_ value: Double, _ text: String) {
        registry.sampled("n", "N.", kind: .gauge) { value }
        expectTrue(registry.prometheusText().hasSuffix("\nn \(text)\n"))
    }

    @Test func `the process reports its resource usage`() {
        ProcessMetrics.register(in: registry, version: "1")
        let lines = registry.prometheusText().split(separator: "\n")
        let values = lines.filter { !$0.hasPrefix("#") }.map { $0.split(separator: " ") }
        expectEqual(values.count, 8)
        let zero = values.filter { (Double($0[1]) ?? 0) <= 0 }
        expectEqual(zero, [["chronik_log_dropped_lines_total", "0"]])
    }

    @Test func `counts from many threads add up`() async {
        let counter = registry.counter("c", "C.")
        let histogram = registry.histogram("h", "H.")
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<8 {
                group.addTask {
                    for _ in 0..<1_000 {
                        counter.increment()
                        histogram.record(1_000)
                    }
                }
            }
        }
        expectEqual(counter.current, 8_000)
        expectContains(registry.prometheusText(), "h_count 8000")
    }
}

struct LogTests {
    private final class HandClock: Clock, @unchecked Sendable {
        // Unchecked: a test runs on one thread.
        var now: Int64 = 0
        var monotonicNanoseconds: Int64 { now }
        var wallMilliseconds: Int64 { 0 }
    }

    @Test func `a lasting condition is said once per cause, and its end once`() {
        let clock = HandClock()
        let condition = LastingCondition(clock: clock)
        var lines: [String] = []
        condition.ended { lines.append($0) }
        for cause in ["a", "a", "b", "a"] {
            condition.holds(because: cause) { lines.append(cause) }
            clock.now += .milliseconds(630)
        }
        for _ in 0..<2 { condition.ended { lines.append($0) } }
        condition.holds(because: "a") { lines.append("again") }
        expectEqual(lines, ["a", "b", "2.5", "again"])
    }

    @Test func `one line a period goes through, with the number of those held back`() {
        let clock = HandClock()
        let limiter = LogLimiter(every: .seconds(10), clock: clock)
        var emitted: [Int] = []
        func log() { limiter.limited { emitted.append($0) } }
        for _ in 0..<4 { log() }
        expectEqual(emitted, [0])
        clock.now = .seconds(10) - 1
        log()
        expectEqual(emitted, [0])
        clock.now += 1
        log()
        log()
        expectEqual(emitted, [0, 4])
        clock.now += .seconds(100)
        log()
        expectEqual(emitted, [0, 4, 1])
    }

    @Test func `text is quoted as JSON`() {
        expectEqual(JSONText.quoted(""), "\"\"")
        expectEqual(JSONText.quoted("a\"b\\c\n\r\t"), #""a\"b\\c\n\r\t""#)
        expectEqual(JSONText.quoted("\u{1}\u{1f}é😀"), "\"\\u0001\\u001fé😀\"")
    }

    @Test func `what a peer sent neither begins a line of its own nor steers a terminal`()
        async throws
    {
        let result = await #expect(
            processExitsWith: .success,
            observing: [\.standardErrorContent]
        ) {
            Logger("test").warning("to a\n2026 ERROR b failed", ["peer": "\u{1b}[2K\u{9b}é"])
        }
        let text = String(decoding: try unwrap(result).standardErrorContent, as: UTF8.self)
        let line = #" WARNING test: to a\n2026 ERROR b failed peer=\u{1B}[2K\u{009B}é"#
        expectTrue(text.contains(line + "\n"), "\(text)")
    }

    @Test func `levels have names`() {
        expectEqual(Logger.Level(name: "warning"), .warning)
        expectNil(Logger.Level(name: "WARNING"))
        expectTrue(Logger.Level.trace < .debug)
        expectTrue(Logger.Level.error > .warning)
    }
}
