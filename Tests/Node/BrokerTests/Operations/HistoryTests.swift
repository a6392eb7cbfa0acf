import Bytes
import ClusterMetadata
import KafkaProtocol
import Partitions
import Platform
import TestSupport
import Testing

@testable import Operations

struct HistoryTests {
    private func interval(_ step: Int, milliseconds: Milliseconds = 5_000) -> SampleInterval {
        SampleInterval(time: WallTime(Int64(step) * 5_000), milliseconds: milliseconds, nodes: 3)
    }

    private func part(
        records: Int64,
        led: Int64,
        milliseconds: Milliseconds = 5_000
    ) -> NodeHistory<TrafficFigures>.Sample {
        (
            interval(1, milliseconds: milliseconds),
            TrafficFigures(recordsIn: records, ledPartitions: led)
        )
    }

    @Test func `an idle key keeps its value and takes no memory per interval`() {
        var values = RecentValues<Int, Int>(limit: 1_000)
        for step in 1...500 { values.append(interval(step), all: [1: 7]) }
        let history = values.history { $0 == 1 }
        expectEqual(history.count, 180)
        expectTrue(history.allSatisfy { $0.values == [7] })
        expectEqual(values.bytes, 0)
        expectTrue(!values.isShortened)
    }

    @Test func `at the limit the oldest intervals go, and the history says so`() {
        var values = RecentValues<Int, Int>(limit: 1_000)
        for step in 1...100 { values.append(interval(step), all: [1: step, 2: 7]) }
        let history = values.history { $0 == 1 }
        #expect(values.bytes <= 1_000)
        expectTrue(values.isShortened)
        #expect(history.count < 100)
        expectTrue(history.allSatisfy { $0.values == [Int($0.interval.time.rawValue / 5_000)] })
        for step in 101...300 { values.append(interval(step), all: [2: 7]) }
        expectTrue(!values.isShortened)
        expectEqual(values.latest, [2: 7])
    }

    @Test func `a clock that is set back begins the history anew`() {
        var values = RecentValues<Int, Int>(limit: 1_000)
        for step in [10, 11, 5] { values.append(interval(step), all: [1: 7]) }
        let history = values.history { $0 == 1 }
        expectEqual(history.map { $0.interval.time }, [25_000])
        expectEqual(history.map { $0.values }, [[7]])
    }

    @Test func `a rate is known if all nodes counted, or the leaders of all partitions`() {
        let moved = [part(records: 20, led: 0), part(records: 30, led: 0)]
        let all = moved + [part(records: 0, led: 0)]
        let restarted = moved + [part(records: 5, led: 0, milliseconds: 0)]
        let leader = [part(records: 50, led: 1)]
        expectEqual(TrafficRates(all, partitions: 1)?.recordsIn, 10)
        expectNil(TrafficRates(moved, partitions: 1))
        expectNil(TrafficRates(restarted, partitions: 1))
        expectEqual(TrafficRates(leader, partitions: 1)?.recordsIn, 10)
        expectNil(TrafficRates(leader, partitions: 2))
        expectNil(TrafficRates([], partitions: 1))
    }

    @Test func `the counters of an earlier release give a rate where the leader responded`() {
        let led = TopicPartition(topic: "t", partition: 0)
        let leaderless = TopicPartition(topic: "t", partition: 1)
        let leader = ReplicaStatistics(
            leaderEpoch: 1,
            startOffset: 0,
            endOffset: 50,
            localBytes: 500,
            remoteBytes: 0,
            traffic: Traffic(recordsIn: 50, bytesIn: 500)
        )
        let window = CounterRates.Window(
            earlier: CounterRates.Reading(time: 0, image: MetadataImage(), partitions: [:]),
            now: CounterRates.Reading(
                time: 5_000_000_000,
                image: MetadataImage(),
                partitions: [led: PartitionStatistics(replicas: [2: leader])]
            )
        )
        expectEqual(window.rates(of: [led])?.recordsIn, 10)
        expectEqual(window.rates(of: [led])?.bytesIn, 100)
        expectNil(window.rates(of: [led, leaderless]))
        expectNil(CounterRates.Window(earlier: nil, now: window.now).rates(of: [led]))
    }

    @Test func `a history arrives as it was sent, and a truncated one is refused`() throws {
        let figures = GroupFigures(isCoordinator: true, records: nil, lag: 4, ledPartitions: 2)
        let sent = NodeHistory<GroupFigures>(isLimited: true, samples: [(interval(1), figures)])
        let received = try NodeHistory<GroupFigures>(decoding: sent.encoded())
        expectTrue(received.isLimited)
        expectEqual(received.samples.map { $0.figures }, [figures])
        expectEqual(received.samples.map { $0.interval }, [interval(1)])
        let truncated = ByteSlice(Array(sent.encoded().array.dropLast()))
        expectNil((try? NodeHistory<GroupFigures>(decoding: truncated)))
    }
}
