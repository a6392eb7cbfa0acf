import Platform
import Synchronization
import TestSupport
import Testing

@testable import Admin

struct `The memory of the HTTP port` {
    private final class Connection: ClosableConnection {
        private let closed = Atomic(false)

        var isClosed: Bool { closed.load(ordering: .relaxed) }

        func close() { closed.store(true, ordering: .relaxed) }
    }

    /// Requests may take 100 bytes of it.
    private let memory = PortMemory(limit: 103)
    private let clock = ScriptedClock()

    private func lease(_ bytes: Int) -> PortMemory.Lease {
        let lease = PortMemory.Lease(of: memory, clock: clock)
        expectTrue(lease.grow(by: bytes))
        return lease
    }

    @Test func `has space for new connections while requests fill it`() {
        let memory = PortMemory(limit: 64 << 20)
        let bodies = PortMemory.Lease(of: memory, clock: clock)
        while bodies.grow(by: 1 << 10) {}
        let connections = (0..<100).map { _ in PortMemory.Lease(of: memory, clock: clock) }
        for connection in connections { connection.resize(to: 18 << 10) }
        withExtendedLifetime((bodies, connections)) {
            expectTrue((62 << 20...memory.limit).contains(memory.usedBytes), "\(memory.usedBytes)")
        }
    }

    @Test func `is counted for as long as a lease exists`() {
        var held: PortMemory.Lease? = lease(60)
        expectTrue(!lease(0).grow(by: 41))
        expectTrue(!lease(0).grow(by: .max))
        held?.shrink(by: 10)
        expectEqual(memory.usedBytes, 50)
        held?.resize(to: 130)
        expectEqual(memory.usedBytes, 130)
        held = nil
        expectEqual(memory.usedBytes, 0)
    }

    @Test
    func `is taken from the slowest transfer first, then from the idle, and never from the served`()
    {
        let leases = (0..<4).map { _ in lease(25) }
        let connections = leases.map { _ in Connection() }
        for (index, wait) in [PortMemory.Wait.transfer, .nextRequest, .transfer, .transfer]
            .enumerated()
        {
            leases[index].wait(for: wait, on: connections[index])
        }
        expectTrue(leases[0].stopWaiting())
        let new = lease(0)
        expectTrue(!new.grow(by: 1))
        clock.advance(by: PortMemory.minWait.rawValue)
        let closed = (0..<4).map { _ in
            (new.grow(by: 25), connections.indices.filter { connections[$0].isClosed })
        }
        expectEqual(closed.map(\.0), [true, true, true, false])
        expectEqual(closed.map(\.1), [[2], [2, 3], [1, 2, 3], [1, 2, 3]])
        expectTrue(!leases[2].stopWaiting())
        expectTrue(!leases[2].grow(by: 0))
        withExtendedLifetime((leases, new)) { expectEqual(memory.usedBytes, 100) }
    }

    @Test func `is not taken for a slower client, or for more than there is`() {
        let (slower, faster, connection) = (lease(50), lease(50), Connection())
        slower.wait(for: .transfer, on: connection)
        faster.wait(for: .transfer, on: connection)
        clock.advance(by: PortMemory.minWait.rawValue)
        expectTrue(!slower.grow(by: 1))
        expectTrue(!lease(0).grow(by: 101))
        withExtendedLifetime((slower, faster)) { expectTrue(!connection.isClosed) }
    }
}
