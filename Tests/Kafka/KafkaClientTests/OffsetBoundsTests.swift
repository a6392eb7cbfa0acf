import KafkaClient
import KafkaProtocol
import Synchronization
import TestSupport
import Testing

struct OffsetBoundsTests {
    private typealias Bounds = [Int: Result<OffsetBounds, ClientError>]

    @Test func `a record that arrives after the lookup of a time is not skipped`() async {
        let end = Atomic<Int64>(5)
        let bounds: Bounds = await OffsetBounds.find([0], time: 1_000) { position, _ in
            switch position {
            case .earliest: return [0: .success(2)]
            case .latest:
                // Slower than any lookup that runs beside it.
                for _ in 0..<1_000 { await Task.yield() }
                return [0: .success(end.load(ordering: .relaxed))]
            default:
                end.add(1, ordering: .relaxed)
                return [0: .success(-1)]
            }
        }
        expectEqual(bounds, [0: .success(OffsetBounds(start: 2, end: 5, atTime: 5))])
    }

    @Test func `a partition that has failed is not asked again`() async {
        let error = ClientError.refused(.requestTimedOut, "offsets")
        let asked = Mutex<[[Int]]>([])
        let bounds: Bounds = await OffsetBounds.find([0, 1], time: 7) { position, partitions in
            asked.withLock { $0.append(partitions) }
            let offset: Int64 = position == .earliest ? 0 : position == .latest ? 9 : 4
            return [0: .success(offset), 1: .failure(error)].filter { partitions.contains($0.key) }
        }
        expectEqual(asked.withLock { $0 }, [[0, 1], [0], [0]])
        expectEqual(bounds, [0: .success(.init(start: 0, end: 9, atTime: 4)), 1: .failure(error)])
    }
}
