import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker

/// The hand-overs of a fetch that follow one another: each is made to take one step of virtual time.
struct FetchHandOverTests {
    /// Far above the simulator's own delays.
    private static let step = Int64.milliseconds(150)

    enum Records: CaseIterable { case inMemory, inSegments, absent }

    private static func steps(loops: Int, partitions: Int32, _ records: Records) throws -> Int64 {
        let cluster = try NodeCluster(1, seed: 47, starts: false) { $0.cluster = nil }
        let machine = cluster.machine(1)
        machine.loopCount = loops
        machine.start()
        try machine.waitReady()
        let all = Array(0..<partitions)
        try cluster.makeTopics(["t"], on: all.map { _ in [1] })
        _ = cluster.simulation.run(for: .seconds(1))
        for index in all where records != .absent {
            _ = try cluster.ask(ProduceRequest(ByteSlice("value"), to: "t", index), version: 9)
        }
        if records == .inSegments {
            try machine.stop()
            machine.start()
            try machine.waitReady()
        }
        var request = FetchRequest("t", partitions: all, maxBytes: 50 << 20, perPartition: 1 << 20)
        // The wait ends four steps after the fetch has begun.
        (request.minBytes, request.maxWaitMs) = (1, 600)
        let address = machine.address
        let delayed = try unwrap(machine.platform).loops.compactMap { $0 as? SimulatedEventLoop }
        return try cluster.perform { [request] loop in
            let client = try await TestClient.open(address, on: loop)
            defer { client.socket.close() }
            _ = try await client.call(request, version: 11)
            for one in delayed { one.handOverNanoseconds = step }
            let began = loop.clock.monotonicNanoseconds
            let response = try await client.call(request, version: 11)
            expectEqual(response.partitions.map(\.errorCode), all.map { _ in 0 })
            expectTrue(response.sizes.allSatisfy { ($0 == 0) == (records == .absent) })
            return (loop.clock.monotonicNanoseconds - began + step / 2) / step
        }
    }

    /// The request's arrival is a step, a round to the other loops two, and the return of the cold
    /// reads one.
    @Test(arguments: [(Records.inMemory, Int64(3)), (.inSegments, 6), (.absent, 7)])
    func `eight loops take no more serial hand-overs than two`(records: Records, most: Int64) throws
    {
        let two = try Self.steps(loops: 2, partitions: 16, records)
        let eight = try Self.steps(loops: 8, partitions: 16, records)
        expectTrue(eight <= two && (2...most).contains(two))
    }

    @Test func `the cold reads of one loop overlap`() throws {
        let one = try Self.steps(loops: 1, partitions: 1, .inSegments)
        try expectEqual(Self.steps(loops: 1, partitions: 16, .inSegments), one)
    }
}
