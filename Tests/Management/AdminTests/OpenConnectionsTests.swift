import TestSupport
import Testing

@testable import AdminHTTP

struct `Which admin connection is closed` {
    @Test func `the one whose last request is oldest`() {
        var connections = OpenConnections(limit: 2)
        var closed = [connections.accept(1), connections.accept(2)]
        connections.respond(1)
        closed += [connections.accept(3), connections.accept(4)]
        connections.remove(3)
        closed.append(connections.accept(5))
        expectEqual(closed, [[], [], [2], [1], []])
    }

    @Test func `not one that waits for the node, until it has its response`() {
        var connections = OpenConnections(limit: 1)
        var closed = [connections.accept(1)]
        let first = connections.waitForNode(1)
        closed += [connections.accept(2), connections.accept(3)]
        let second = connections.waitForNode(3)
        connections.respond(1)
        closed.append(connections.accept(4))
        expectTrue(first)
        expectTrue(!second)
        expectEqual(closed, [[], [], [2], [3, 1]])
    }

    @Test func `more requests may wait for the node than connections for their client`() {
        var connections = OpenConnections(limit: 1, waitingRequests: 2)
        let waits = [Int32(1), 2, 3].map {
            connections.accept($0).isEmpty && connections.waitForNode($0)
        }
        expectEqual(waits, [true, true, false])
    }
}
