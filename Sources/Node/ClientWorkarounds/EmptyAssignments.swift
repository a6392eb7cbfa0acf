import Bytes
import KafkaMessages
import KafkaServer
import Platform
import Synchronization

/// Makes a kafka-python consumer that has assigned nothing to its group repeat its next assignment.
///
/// As the leader, it assigns nothing while it lacks its topics' metadata, and joins again when that
/// arrives. If `poll` returns during that second join, it drops the result, and stops its
/// heartbeats. Only a join that follows an error is always collected.
package struct EmptyAssignments: Sendable {
    private final class LastAssignment: ConnectionState {
        let wasEmpty = Atomic(false)
    }

    let metrics: WorkaroundMetrics

    /// Whether to respond with REBALANCE_IN_PROGRESS; it is never true twice in a row.
    package func refuses(_ request: SyncGroupRequest, from client: ClientConnection) -> Bool {
        guard !request.assignments.isEmpty, ClientLibrary(of: client) == .kafkaPython else {
            return false
        }
        let last = client.state(LastAssignment.self)
        if last.wasEmpty.exchange(false, ordering: .relaxed) {
            metrics.repeatedAssignments.increment()
            return true
        }
        let isEmpty = request.assignments.allSatisfy { Self.hasNoTopic($0.assignment) }
        last.wasEmpty.store(isEmpty, ordering: .relaxed)
        return false
    }

    /// A consumer's assignment begins with its version and its number of topics.
    private static func hasNoTopic(_ assignment: ByteSlice) -> Bool {
        var reader = ByteReader(assignment)
        guard (try? reader.read(Int16.self)) != nil else { return false }
        return (try? reader.read(Int32.self)) == 0
    }
}
