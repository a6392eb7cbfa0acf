import KafkaProtocol
import NodeCore
import Platform
import RaftRuntime
import WriteAheadLog

/// Reacts, for one shard, to a disk or a WAL that stays full; confined to the shard's loop.
///
/// | condition | reaction |
/// |---|---|
/// | the WAL's disk is full for a second | waiting produces fail with a storage error |
/// | the WAL is at its limit and releases no file for ten seconds | it counts as stuck |
/// | a disk is full or has failed, or the WAL is stuck | leaderships move to nodes that can write |
package final class DiskMonitor {
    /// How long the WAL may release no file before it counts as stuck.
    ///
    /// A partition that cannot be started or read holds its WAL files forever.
    package static let stuckTimeout = Nanoseconds.seconds(10)
    /// Checks come every 100 ms while the disk is full.
    private static let checksBeforeRefusing = 10

    private let localNode: LocalNode
    private let dataDisk: DataDisk
    private let flusher: SegmentFlusher
    private let diskFull: LastingCondition
    private var checks = 0
    /// The number of consecutive checks that found the WAL's disk full.
    private var fullChecks = 0
    /// The same, for a WAL that cannot even write the metadata.
    private var blockedChecks = 0
    private var oldestFile: UInt64 = 0
    /// When the WAL last had space, or was seen to release a file.
    private var lastProgress: MonotonicTime = 0
    private var isWALStuck = false
    private var stepDown = DiskFullStepDown()
    private let fullPeers = FullPeers()

    init(localNode: LocalNode, dataDisk: DataDisk, flusher: SegmentFlusher, clock: any Clock) {
        self.localNode = localNode
        self.dataDisk = dataDisk
        self.flusher = flusher
        diskFull = LastingCondition(clock: clock)
    }

    var status: NodeStatus {
        NodeStatus(
            isDiskFull: flusher.isDiskFull || dataDisk.wal.pressure >= .diskLow,
            isLogStuck: isWALStuck,
            hasFailedDisk: localNode.failedDisks.contains(localNode.leaders.nodeID)
        )
    }

    func check(_ shard: isolated PartitionShard, at now: MonotonicTime) {
        checks += 1
        checkFreeSpace(shard)
        if shard.loop.index == 0 { checkReserve() }
        checkWALProgress(at: now)
        guard !status.isFull else { return drainLeaderships(shard) }
        stepDown.end()
        fullPeers.forget()
    }

    private func checkFreeSpace(_ shard: isolated PartitionShard) {
        fullChecks = dataDisk.wal.pressure >= .diskLow ? fullChecks + 1 : 0
        if fullChecks == 0 {
            diskFull.ended {
                localNode.log.info(
                    "the disk has free space for the write-ahead log again",
                    ["seconds": $0]
                )
            }
        }
        guard fullChecks > Self.checksBeforeRefusing else { return }
        diskFull.holds {
            localNode.log.error(
                "the disk has no free space for the write-ahead log; produces are refused. "
                    + "Free some space, delete a topic or shorten its retention"
            )
        }
        for partition in shard.partitionsWithProduces() { partition.refuseProduces() }
        localNode.leaders.diskIsFull()
    }

    /// The usual remedies need a write, so the operator must learn that they no longer work.
    private func checkReserve() {
        let wasUsedUp = blockedChecks > Self.checksBeforeRefusing
        blockedChecks = dataDisk.wal.state == .full ? blockedChecks + 1 : 0
        let isUsedUp = blockedChecks > Self.checksBeforeRefusing
        guard isUsedUp != wasUsedUp else { return }
        let condition = NodeCondition(
            severity: .warning,
            kind: "wal_reserve_used_up",
            message: "the disk is full and the write-ahead log's reserve is used up, so this node"
                + " cannot apply a deletion; enlarge the disk, or remove other programs' files"
        )
        localNode.conditions.set("wal-reserve", to: isUsedUp ? condition : nil)
    }

    private func checkWALProgress(at now: MonotonicTime) {
        let wal = dataDisk.wal
        let oldest = wal.oldestFile
        if wal.pressure.admission(of: .produce) != .wait || oldest != oldestFile {
            lastProgress = now
        }
        oldestFile = oldest
        isWALStuck = now - lastProgress > Self.stuckTimeout
    }

    private func drainLeaderships(_ shard: isolated PartitionShard) {
        let led = shard.partitions.values.filter { $0.leaderEpoch != nil && !$0.replica.isAlone }
        guard !led.isEmpty else { return }
        fullPeers.refresh(by: localNode.calls(), on: shard.loop)
        guard let full = fullPeers.nodes else { return }
        for partition in led.sorted(by: { $0.groupID < $1.groupID })
        where stepDown.isDue(partition.groupID, at: checks) {
            stepDown.handOver(partition, avoiding: full)
        }
    }
}
