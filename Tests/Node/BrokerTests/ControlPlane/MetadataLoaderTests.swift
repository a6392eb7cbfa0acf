import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import Synchronization
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Partitions

struct MetadataLoaderTests {
    /// Stands for the release that wrote the record, and accepts it.
    private final class OtherRelease: ReplicatedState, StateLoader {
        let replicatedLog: ReplicatedLog

        init(_ log: ReplicatedLog) { replicatedLog = log }
        func makeLoader() -> any StateLoader { self }
        func replay(_ batch: RecordBatch) {}
        func leadershipChanged(to epoch: LeaderEpoch?) {}
        func load(_ log: SegmentReplay) {}
        func install() {}
    }

    private final class Supervisor: MembershipObserver {
        let issues = Mutex<[String]>([])

        func nodeWasRefused(_ failure: NodeError) {
            issues.withLock { $0.append("\(failure)") }
        }
        func nodeWasRemoved() {}
        func nodeMustRestart() {}
    }

    /// Tag 19 is a feature level, and 250 is unassigned.
    static let records: [([UInt8], String)] = [
        ([250, 0], "is of a later version; upgrade this node"),
        ([19, 0, 0, 99], "feature level 99 is finalized"),
        ([19, 0, 0], "is malformed"),
    ]

    /// Does nothing unless the node leads the metadata.
    private static func commit(_ record: [UInt8], in metadata: isolated MetadataService) async {
        guard metadata.isLeading, let partition = metadata.partition else { return }
        let writer = OtherRelease(metadata.replicatedLog)
        writer.replicatedLog.attach(partition, to: writer, loader: writer)
        var builder = RecordBatchBuilder(baseTimestamp: 0)
        builder.append(key: nil, value: ByteSlice(record))
        _ = await writer.replicatedLog.append([builder.finish()], timeoutMilliseconds: 5_000).wait()
    }

    @Test(arguments: records, [true, false])
    func `an unreadable record in the segments or the WAL fails the start with its cause`(
        record: ([UInt8], String),
        isFlushed: Bool
    ) throws {
        let cluster = try NodeCluster(1, seed: 1) { $0.cluster = nil }
        let machine = cluster.machine(1)
        let metadata = try unwrap(machine.node).admin.metadata
        try cluster.perform { _ in await Self.commit(record.0, in: metadata) }
        if isFlushed { try machine.stop() } else { machine.kill() }
        machine.start()
        try cluster.eventually("the start fails") { machine.failure != nil }
        let failure = try unwrap(machine.failure)
        #expect("\(failure)".contains(record.1))
    }

    @Test func `a follower that cannot read a committed record is ended`() throws {
        let supervisor = Supervisor()
        let cluster = try NodeCluster(seed: 2) { $0.cluster?.observer = supervisor }
        for machine in cluster.machines {
            let metadata = try unwrap(machine.node).admin.metadata
            try cluster.perform { _ in await Self.commit([250, 0], in: metadata) }
        }
        try cluster.eventually("both followers end") {
            supervisor.issues.withLock { $0.count } == 2
        }
        let issues = supervisor.issues.withLock { $0 }
        expectTrue(issues.allSatisfy { $0.hasSuffix("upgrade this node") })
    }
}
