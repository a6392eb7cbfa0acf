import KafkaClient
import Platform

/// The producers of one event loop.
actor ProduceWorker: LoopActor {
    nonisolated let loop: EventLoop

    private let plan: ProducePlan
    private let context: LoadContext
    private let pacer: Pacer
    private var producers: [Producer] = []
    private var keyed: KeyedProducer?

    init(_ plan: ProducePlan, _ context: LoadContext, pacingWorker: Worker) {
        self.plan = plan
        self.context = context
        loop = context.loop
        pacer = Pacer(on: context.loop, worker: pacingWorker)
    }

    func snapshot() -> Tally { context.tally }

    /// Connects the producer with this number and makes its request.
    func add(_ number: Int) async throws(ClientError) {
        if let load = plan.keyed {
            keyed = KeyedProducer(plan, load, context, pacer: pacer)
            try await keyed?.prepare()
            return
        }
        let producer = Producer(number: number, plan, context)
        try await producer.prepare()
        producers.append(producer)
    }

    /// Runs all producers from `start` on until their requests or the time are used up.
    func run(from start: Int64) async {
        await keyed?.run(from: start)
        await withDiscardingTaskGroup { group in
            for producer in producers {
                group.addTask(executorPreference: loop) { await self.run(producer, from: start) }
            }
        }
    }

    private func run(_ producer: Producer, from start: Int64) async {
        let quota = plan.requests(of: producer.number)
        let end = plan.durationNanoseconds.map { start + $0 } ?? .max
        _ = await pacer.sleep(until: start)
        while producer.sentBatches < quota {
            let meant = plan.schedule.map {
                start + $0.departure(of: producer.sentBatches, from: producer.number)
            }
            if let meant {
                guard meant < end else { break }
                // A retry must not wait for the next departure, which may be far away.
                await producer.retryFailures(until: meant)
                if await pacer.sleep(until: meant) {
                    context.tally.lateness.record(context.now - meant)
                }
            }
            guard await producer.waitForSlot() else { break }
            let now = context.now
            guard now < end || meant != nil else { break }
            await producer.sendNext(departure: meant ?? now)
        }
        await producer.finish()
    }
}
