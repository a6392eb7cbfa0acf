import Platform

/// The work of a producer, a consumer or a queue's worker.
protocol SwarmProcess {
    /// A stalled process stays in its group, and handles no records.
    mutating func step(isStalled: Bool) async
    mutating func close() async
}

/// An application that keeps running until its operator stops it.
final class SwarmApplication: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private enum State {
        case stopped, running, stopping
    }

    static let producer = "producer"

    /// Its group, or ``producer``.
    let name: String
    var isStalled = false
    private let site: SwarmSite
    private var state = State.stopped
    /// By its number, the steps of each process that runs.
    private var steps: [Int: Int] = [:]

    init(_ name: String, at site: SwarmSite) { (self.name, self.site) = (name, site) }

    /// Those after the first use HTTP.
    private var processCount: Int {
        guard site.plan.has(.http) else { return 1 }
        return name == SwarmPlan.shareGroup ? 3 : name == Self.producer ? 2 : 1
    }

    func start() {
        guard state == .stopped else { return }
        state = .running
        for number in 0..<processCount {
            steps[number] = 0
            Task(executorPreference: site.client.loop) { await self.run(number) }
        }
    }

    func stop() async throws(Abandoned) {
        if state == .running { state = .stopping }
        try await site.eventually { state == .stopped ? nil : "\(name) does not stop" }
    }

    /// Returns once it has no records in hand.
    func stall() async throws(Abandoned) {
        guard !isStalled else { return }
        isStalled = true
        let seen = steps
        try await site.eventually { steps.allSatisfy { $1 != seen[$0] } ? nil : "\(name) hangs" }
    }

    private func run(_ number: Int) async {
        let client = SwarmClient(name, of: site)
        let http = SwarmHTTPClient(name: "\(name)-http\(number)", site: site)
        var process: any SwarmProcess =
            switch (name, number) {
            case (Self.producer, 0): SwarmProducer(client)
            case (Self.producer, _): SwarmHTTPProducer(http: http)
            case (SwarmPlan.shareGroup, 0): SwarmWorker(client)
            case (SwarmPlan.shareGroup, _): SwarmHTTPWorker(http: http)
            case (SwarmPlan.httpGroup, _): SwarmHTTPConsumer(http: http)
            default: SwarmConsumer(of: name, client)
            }
        while state == .running {
            await site.client.pause(upTo: .milliseconds(500))
            await process.step(isStalled: isStalled)
            steps[number, default: 0] += 1
        }
        await process.close()
        client.close()
        steps[number] = nil
        if steps.isEmpty { state = .stopped }
    }
}

/// The applications that use one cluster.
struct SwarmApplications: Sendable {
    let producer: SwarmApplication
    let readers: [SwarmApplication]

    init(at site: SwarmSite) {
        producer = SwarmApplication(SwarmApplication.producer, at: site)
        readers = site.plan.groups.map { SwarmApplication($0, at: site) }
    }

    /// Also ends every stall.
    func start() {
        for application in [producer] + readers {
            application.isStalled = false
            application.start()
        }
    }

    func stop() async throws(Abandoned) {
        for application in [producer] + readers { try await application.stop() }
    }
}
