import NodeCore
import Partitions
import Platform
import RecordAPIs

extension SupportedAPIs {
    static let produceAPIs: [API] = [
        API {
            ProduceHandler(cache: $0.cache, levels: $0.levels, proxy: $0.proxy, barrier: $0.barrier)
        }
    ]

    /// Serves the produces that other nodes forward to this one.
    package func forwardedProduces(
        accessControl: AccessControl,
        gate: ProduceGate,
        budget: MemoryBudget,
        on loop: EventLoop
    ) -> any NodeCallHandler {
        ForwardedProduces(
            ProduceHandler(cache: cache, levels: levels, proxy: nil, barrier: barrier),
            accessControl: accessControl,
            gate: gate,
            budget: budget,
            on: loop
        )
    }
}
