import Bytes
import Platform
import Raft
import RaftRuntime

/// Gives calls access to a node's replicas, on whichever loop they run.
///
/// A node's ``RaftServiceHandler`` uses it for the calls that concern one group.
package final class HostedReplicas: Sendable {
    private let managers: [RaftReplicaManager]
    private let placement: RaftDispatcher.Placement

    /// Reaches the groups of these managers, placed as the dispatcher places them.
    package init(
        _ managers: [RaftReplicaManager],
        placement: @escaping RaftDispatcher.Placement
    ) {
        self.managers = managers
        self.placement = placement
    }

    package func term(of group: UInt64) async throws(RaftCallError) -> Term {
        try await ask(group) { replica, done in done(.success(replica.info.term)) }
    }

    package func step(_ message: GroupMessage) async throws(RaftCallError) {
        try await ask(message.group) { replica, done in
            replica.step(message.message)
            done(.success(()))
        }
    }

    /// Returns a read index on the leader; on another replica the error names the leader.
    package func readIndex(of group: UInt64) async throws(RaftCallError) -> ReadIndexResponse {
        try await ask(group) { replica, done in
            let info = replica.info
            guard info.isLeader else { return done(.failure(.notLeader(leader: info.leader))) }
            replica.readIndex { result in
                done(
                    result.map { index in
                        var response = ReadIndexResponse()
                        response.index = index.rawValue
                        response.term = info.term.rawValue
                        return response
                    }
                )
            }
        }
    }

    /// Proposes a payload on the leader; on another replica the error names the leader.
    package func write(
        _ payload: ByteSlice,
        to group: UInt64
    ) async throws(RaftCallError) -> ForwardWriteResponse {
        try await ask(group) { replica, done in
            let info = replica.info
            // The index at which a leader appends the next entry.
            let index = info.lastIndex + 1
            replica.propose(RaftPayload(payload)) { result in
                done(
                    result.map { reply in
                        var response = ForwardWriteResponse()
                        response.index = index.rawValue
                        response.term = info.term.rawValue
                        response.response = reply
                        return response
                    }
                )
            }
        }
    }

    /// Runs `body` on a group's loop, and returns the result that it reports.
    private func ask<Value: Sendable>(
        _ group: UInt64,
        _ body:
            @escaping @Sendable (
                PartitionReplica, @escaping @Sendable (Result<Value, RaftError>) -> Void
            ) -> Void
    ) async throws(RaftCallError) -> Value {
        guard !managers.isEmpty else { throw .raft(.unknownGroup(group)) }
        let manager = managers[placement(group)]
        let response = PendingResponse<Value>()
        let run: @Sendable () -> Void = {
            guard let replica = manager.replica(group) else {
                return response.keep(.failure(.raft(.unknownGroup(group))))
            }
            body(replica) { response.keep($0.mapError { .raft($0) }) }
        }
        if manager.loop.isCurrent { run() } else { manager.loop.execute(run) }
        return try await response.value()
    }
}
