import Bytes
import Raft
import RaftRuntime

/// The running nodes, and the client requests to them.
final class Cluster {
    private let folder: String
    private let threads = RaftThreads(eventLoops: 2)
    private let members = [ReplicaID(1), ReplicaID(2), ReplicaID(3)]
    private(set) var nodes: [ReplicaID: Node] = [:]

    init(in folder: String) { self.folder = folder }

    var ids: [ReplicaID] { nodes.keys.sorted() }

    // MARK: Starting and stopping

    func start() async throws { for id in members { try await start(id, isFirst: true) } }

    func start(_ id: ReplicaID, isFirst: Bool = false) async throws {
        nodes[id] = try await Node.start(
            id,
            in: folder,
            voters: members,
            isFirst: isFirst,
            on: threads
        )
        try introduce()
    }

    /// Closes a node's host, which looks like a crash to the other nodes.
    func kill(_ id: ReplicaID) async throws {
        guard let node = nodes.removeValue(forKey: id) else { return }
        try await node.host.close()
    }

    func stop() async throws { for id in ids { try await kill(id) } }

    private func introduce() throws {
        let addresses = nodes.compactMapValues(\.host.address)
        for node in nodes.values { try node.host.setPeers(addresses) }
    }

    // MARK: Requests

    /// Returns the leader, once all running nodes agree on one of them.
    func leader() async throws -> ReplicaID {
        while true {
            var named: Set<ReplicaID> = []
            for node in nodes.values { named.insert(try await node.store.leader()) }
            if let leader = named.first, named.count == 1, nodes[leader] != nil { return leader }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Sets a key through any node, following its redirect to the leader.
    func set(_ key: String, to value: String, by way: ReplicaID) async throws {
        let deadline = ContinuousClock.now + .seconds(10)
        var target = way
        while true {
            guard let node = nodes[target] else { throw Violation("node \(target) is down") }
            do throws(RaftError) {
                _ = try await node.store.propose(ByteSlice("set \(key) \(value)"))
                return
            } catch {
                // A retry is safe here, because setting a key is idempotent.
                guard ContinuousClock.now < deadline else { throw error }
                if case .notLeader(let leader?) = error, nodes[leader] != nil {
                    target = leader
                } else {
                    try await Task.sleep(for: .milliseconds(10))
                }
            }
        }
    }

    /// Reads a key on a node, retrying while there is no leader to confirm the read.
    func get(_ key: String, from id: ReplicaID) async throws -> String? {
        guard let node = nodes[id] else { throw Violation("node \(id) is down") }
        let deadline = ContinuousClock.now + .seconds(10)
        while true {
            do {
                return try await node.get(key)
            } catch let error as RaftError {
                guard ContinuousClock.now < deadline else { throw error }
                try await Task.sleep(for: .milliseconds(10))
            }
        }
    }
}

/// A violation of the guarantees that this example demonstrates.
struct Violation: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}
