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
    private var steps = 0

    init(_ name: String, at site: SwarmSite) { (self.name, self.site) = (name, site) }

    func start() {
        guard state == .stopped else { return }
        state = .running
        Task(executorPreference: site.client.loop) { await self.run() }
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
        try await site.eventually { steps > seen || state == .stopped ? nil : "\(name) hangs" }
    }

    private func run() async {
        let client = SwarmClient(name, of: site)
        var process: any SwarmProcess =
            switch name {
            case Self.producer: SwarmProducer(client)
            case SwarmPlan.shareGroup: SwarmWorker(client)
            default: SwarmConsumer(of: name, client)
            }
        while state == .running {
            await site.client.pause(upTo: .milliseconds(500))
            await process.step(isStalled: isStalled)
            steps += 1
        }
        await process.close()
        client.close()
        state = .stopped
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
