import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// Why a replica's directory is quarantined, and how the operator learns of it.
package enum QuarantineReason: Sendable {
    /// The directory cannot be opened, and the replica is refilled.
    case unusable(String, group: UInt64)
    /// The metadata neither names the directory nor records its removal.
    case unknown
    /// The election of a survivor excluded this replica, which may hold the only copy of
    /// acknowledged records.
    case stale
    /// The cluster's history has forked from this replica's; its files also stay in place, and
    /// health turns red.
    case contradicted(String)

    /// `entry` is `nil` if there were no files.
    func report(
        _ id: TopicPartition,
        keptIn entry: String?,
        to localNode: LocalNode,
        dataDisk: DataDisk
    ) {
        switch self {
        case .unusable(let finding, let group):
            if entry != nil { CoverageMark.replicaQuarantined.hit(group) }
            localNode.log.warning(
                "a partition's directory cannot be used; its replica is refilled",
                ["partition": "\(id)", "reason": finding, "quarantine": entry ?? "nothing"]
            )
        case .unknown:
            localNode.log.warning(
                "a directory that belongs to no partition was moved to the quarantine",
                ["directory": dataDisk.directory(of: id).path, "quarantine": entry ?? "nothing"]
            )
        case .stale:
            localNode.conditions.set("stale_replica", to: nil)
            guard let entry else { return }
            localNode.log.warning(
                "a partition went on without this replica, which was moved to the quarantine",
                ["partition": "\(id)", "quarantine": entry]
            )
        case .contradicted(let finding):
            guard let entry else { return }
            CoverageMark.replicaQuarantined.hit(.max)
            reportUnexplained(
                "\(id): \(finding). Its records are kept in \(entry)",
                to: localNode
            )
        }
    }

    func report(
        _ id: TopicPartition,
        failedWith error: FileError,
        to localNode: LocalNode,
        dataDisk: DataDisk
    ) {
        switch self {
        // The partition's start fails with the error.
        case .unusable: break
        case .unknown:
            localNode.log.warning("a directory belongs to no partition", ["error": "\(error)"])
        case .stale:
            let message =
                "\(id) is not refilled until its old copy can be quarantined; fix the disk: \(error)"
            localNode.conditions.set(
                "stale_replica",
                to: NodeCondition(severity: .warning, kind: "stale_replica", message: message)
            )
        case .contradicted(let finding):
            let path = dataDisk.directory(of: id).path
            reportUnexplained(
                "\(id): \(finding). Its records are only in \(path) (\(error))",
                to: localNode
            )
        }
    }

    private func reportUnexplained(_ finding: String, to localNode: LocalNode) {
        let message = "\(finding); save what you need of them"
        localNode.log.error(message)
        localNode.conditions.set(
            "unexplained-data",
            to: NodeCondition(
                severity: .error,
                kind: "unexplained_data",
                message: message + ". The node's log names any other such partitions"
            )
        )
    }
}
