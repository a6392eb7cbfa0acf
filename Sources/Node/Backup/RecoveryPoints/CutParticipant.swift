import ControlPlane
import NodeCore
import Partitions
import Platform

/// Serves the steps of the newest cut on this node: each once, and in order.
actor CutParticipant: LoopActor {
    private struct Current {
        let cut: CutID
        let session: CutSession
        var step: CutRequest.Step
        var response = CutResponse.running
    }

    /// A step that takes longer is reported as running, and asked for again.
    static let responseTime = Nanoseconds.seconds(1)
    /// A cut whose leader sends no request for this long is dropped, to free its captures.
    private static let idleTimeout = Nanoseconds.seconds(30)

    nonisolated let loop: EventLoop
    private let sources: CutSession.Sources
    private var current: Current?
    /// No cut up to this one begins any more.
    private var newest: CutID?
    private var sessionCount: UInt64 = 0
    private var waiter: Signal?
    private var idleTimer: LoopTimer?

    init(_ sources: CutSession.Sources) {
        self.sources = sources
        loop = sources.cluster.loop
    }

    func serve(_ request: CutRequest) async -> CutResponse {
        if newest.map({ $0 < request.cut }) ?? true {
            endCurrent()
            newest = request.cut
            if request.step == .holdCommits { begin(request.cut) }
        }
        guard let known = current, known.cut == request.cut else { return Self.outdated }
        if request.step == .end {
            endCurrent()
            return .done()
        }
        if request.step != known.step {
            guard case .done = known.response, request.step.rawValue == known.step.rawValue + 1
            else { return Self.outdated }
            start(request.step)
        }
        idleTimer?.cancel()
        idleTimer = loop.schedule(in: Self.idleTimeout) { [weak self] in
            self?.onLoop { $0.endCurrent() }
        }
        await waitForResponse()
        guard let current, current.cut == request.cut, current.step == request.step else {
            return Self.outdated
        }
        return current.response
    }

    private static let outdated = CutResponse.failed("it has restarted, or has begun another cut")

    private func begin(_ cut: CutID) {
        precondition(current == nil, "cut \(cut) begins before the last one has ended")
        sessionCount += 1
        let session = CutSession(holdID: sessionCount, sources: sources)
        current = Current(cut: cut, session: session, step: .holdCommits)
        start(.holdCommits)
    }

    private func start(_ step: CutRequest.Step) {
        guard let (cut, session) = current.map({ ($0.cut, $0.session) }) else {
            preconditionFailure("step \(step) begins without a cut")
        }
        current?.step = step
        current?.response = .running
        Task(executorPreference: loop) { await self.run(step, of: cut, in: session) }
    }

    private func run(_ step: CutRequest.Step, of cut: CutID, in session: CutSession) async {
        let response = await session.perform(step)
        guard current?.cut == cut else {
            // The cut ended during the step, which may have taken holds since.
            _ = await session.perform(.end)
            return
        }
        precondition(
            current?.step == step && current?.response == .running,
            "cut \(cut) went on before its step \(step) had ended"
        )
        current?.response = response
        waiter?.fire()
    }

    private func waitForResponse() async {
        guard current?.response == .running else { return }
        let signal = Signal()
        waiter = signal
        let timer = loop.schedule(in: Self.responseTime) { signal.fire() }
        await signal.wait()
        timer.cancel()
    }

    private func endCurrent() {
        guard let session = current?.session else { return }
        current = nil
        idleTimer?.cancel()
        waiter?.fire()
        Task(executorPreference: loop) { _ = await session.perform(.end) }
    }
}
