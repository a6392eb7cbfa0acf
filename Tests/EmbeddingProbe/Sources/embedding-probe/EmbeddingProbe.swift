import FileLog
import Foundation
import Raft
import RaftRuntime
import RaftTransport

/// A program that embeds Raft from outside: a group of one, one of three, then one on its own storage.
///
/// Takes an empty folder; exits with 1 if a sum is wrong.
@main
struct EmbeddingProbe {
    static let threads = RaftThreads(eventLoops: 2)

    static func main() async throws {
        guard let folder = CommandLine.arguments.dropFirst().first else {
            throw Failure.noFolder
        }
        try await alone(in: folder + "/alone")
        try await together(in: folder + "/together")
        try await onOwnStorage(in: folder + "/own")
    }

    private static func alone(in folder: String) async throws {
        let configuration = RaftHostConfiguration(
            cluster: "alone",
            node: ReplicaID(1),
            directory: folder
        )
        var host = try await RaftHost.open(configuration, on: threads)
        var group = try await host.createGroup(1, voters: [ReplicaID(1)]) { Counter() }
        for number in 1...10 { _ = try await group.propose(Counter.add(number)) }
        try await group.compact()
        _ = try await group.propose(Counter.add(45))
        try await host.close()

        host = try await RaftHost.open(configuration, on: threads)
        group = try await host.openGroup(1) { Counter() }
        try await expect(100, in: group)
        try await host.close()
        print("a group of one: 100")
    }

    private static func connectedHosts(
        _ nodes: [ReplicaID],
        in folder: String
    ) async throws -> [RaftHost] {
        var hosts: [RaftHost] = []
        for node in nodes {
            let configuration = RaftHostConfiguration(
                cluster: "together",
                node: node,
                directory: "\(folder)/\(node)",
                network: FramedNetwork(listen: "127.0.0.1:0")
            )
            hosts.append(try await RaftHost.open(configuration, on: threads))
        }
        var addresses: [ReplicaID: String] = [:]
        for host in hosts { addresses[host.node] = host.address }
        for host in hosts { try host.setPeers(addresses) }
        return hosts
    }

    private static func together(in folder: String) async throws {
        let voters = [ReplicaID(1), ReplicaID(2), ReplicaID(3)]
        let hosts = try await connectedHosts(voters, in: folder)
        var groups: [ReplicaID: RaftGroup<Counter>] = [:]
        for host in hosts {
            groups[host.node] = try await host.createGroup(1, voters: voters) { Counter() }
        }
        for number in 1...10 { try await add(number, groups) }
        for group in groups.values { try await expect(55, in: group) }
        for host in hosts { try await host.close() }
        print("a group of three: 55 on each")
    }

    /// Runs two incarnations of three nodes, whose logs use this package's own file storage.
    private static func onOwnStorage(in folder: String) async throws {
        let voters = [ReplicaID(1), ReplicaID(2), ReplicaID(3)]
        for incarnation in 1...2 {
            let hosts = try await connectedHosts(voters, in: folder)
            var groups: [ReplicaID: RaftGroup<Counter>] = [:]
            for host in hosts {
                let logFolder = URL(filePath: "\(folder)/log-\(host.node)")
                groups[host.node] = try await start(on: host, voters, logFolder)
            }
            for number in 1...10 {
                try await add(number, groups)
                if number == 5 { try await groups[ReplicaID(2)]?.compact() }
            }
            for group in groups.values { try await expect(55 * incarnation, in: group) }
            for host in hosts { try await host.close() }
        }
        print("a group of three on its own storage: 110 on each after a restart")
    }

    private static func start(
        on host: RaftHost,
        _ voters: [ReplicaID],
        _ logFolder: URL
    ) async throws -> RaftGroup<Counter> {
        let storage = try FileLogStorage(folder: logFolder)
        if await host.dormantGroups.contains(1) {
            return try await host.openGroup(1, storage: storage) { Counter() }
        }
        return try await host.createGroup(1, voters: voters, storage: storage) { Counter() }
    }

    /// Proposes on whoever leads; a replica that does not lead has done nothing.
    private static func add(
        _ number: Int,
        _ groups: [ReplicaID: RaftGroup<Counter>]
    ) async throws {
        while true {
            guard let leader = try await groups[ReplicaID(1)]?.leader(), let group = groups[leader]
            else { throw Failure.noGroup }
            do throws(RaftError) {
                _ = try await group.propose(Counter.add(number))
                return
            } catch {
                guard case .notLeader = error else { throw error }
            }
        }
    }

    private static func expect(_ sum: Int, in group: RaftGroup<Counter>) async throws {
        // Until the replica knows a leader, nobody can confirm a read.
        _ = try await group.leader()
        let found = try await group.read { $0.sum }
        guard found == sum else { throw Failure.wrongSum(found) }
    }
}

enum Failure: Error {
    case noFolder
    case noGroup
    case wrongSum(Int)
}
