import Platform
import Raft

/// Forwards the events of a hosted replica to its state machine and its leader watch.
final class GroupDelegate<Machine: StateMachine>: ReplicaDelegate {
    private let hosted: HostedMachine<Machine>
    private let watch: LeaderWatch

    init(_ hosted: HostedMachine<Machine>, _ watch: LeaderWatch) {
        self.hosted = hosted
        self.watch = watch
    }

    func replica(_ replica: PartitionReplica, leaderChangedTo leader: ReplicaID?, in term: Term) {
        watch.changed(leader, term)
    }

    func entriesApplied(by replica: PartitionReplica) { hosted.compactIfDue() }

    func releaseWanted(by replica: PartitionReplica) { hosted.compact() }

    func replica(_ replica: PartitionReplica, failedWith error: any Error) {
        Logger("raft").error(
            "a replica has failed and is stopped",
            ["group": "\(replica.group)", "error": "\(error)"]
        )
        watch.ended(error as? RaftError ?? .storageFailed)
    }
}
