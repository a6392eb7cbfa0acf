import KafkaClient
import Platform

/// The consumers of one event loop.
actor ConsumeWorker: LoopActor {
    nonisolated let loop: EventLoop

    private let plan: ConsumePlan
    private let context: LoadContext
    private var consumers: [Consumer] = []

    init(_ plan: ConsumePlan, _ context: LoadContext) {
        self.plan = plan
        self.context = context
        loop = context.loop
    }

    func snapshot() -> Tally { context.tally }

    /// Fetches nothing more, and does not wait for the fetches under way.
    func stop() {
        for consumer in consumers { consumer.stop() }
    }

    /// Connects the consumer with this number.
    func add(_ number: Int) async throws(ClientError) {
        let consumer = Consumer(number: number, plan, context)
        try await consumer.prepare()
        consumers.append(consumer)
    }

    func run(from start: Int64) async {
        let timer = plan.durationNanoseconds.map { duration in
            loop.schedule(after: max(0, start + duration - context.now)) { [consumers] in
                for consumer in consumers { consumer.timeIsOver() }
            }
        }
        await withDiscardingTaskGroup { [consumers] group in
            for consumer in consumers {
                group.addTask(executorPreference: loop) { await consumer.run() }
            }
        }
        timer?.cancel()
    }
}
