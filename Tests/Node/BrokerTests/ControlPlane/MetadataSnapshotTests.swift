import ClusterMetadata
import Platform
import Simulator
import TestSupport
import Testing

/// The log of the metadata is cut, and what it said is not lost.
struct MetadataSnapshotTests {
    private static func agree(_ cluster: NodeCluster) throws {
        try cluster.eventually("all nodes know the same") {
            let known = cluster.machines.map(\.summary)
            return known.allSatisfy { $0 == known[0] && !$0.isEmpty }
        }
    }

    @Test(arguments: sized([1], full: [1, 2]) as [UInt64])
    func `nodes start from a log that begins with a snapshot`(seed: UInt64) throws {
        let cluster = try NodeCluster(seed: seed, metadataSnapshotRecords: 40)
        // Kept topics would make the snapshot, and so the log, larger.
        try cluster.keepNothingForUndo()
        try cluster.createTopic("kept", on: [[1, 2, 3], [2, 3, 1]])
        let away = cluster.machine(3)
        for number in 0..<20 {
            if number == 5 { away.kill() }
            try cluster.createTopic("brief-\(number)", on: [[1, 2]])
            try cluster.deleteTopic("brief-\(number)")
        }
        try cluster.createTopic("later", on: [[1, 2]])
        for machine in cluster.up {
            let log = try cluster.metadataLog(on: machine)
            expectTrue(log.start > 0, "\(log)")
            expectTrue(log.end - log.start < 60, "\(log)")
        }
        // One that was away for all of it.
        away.start()
        try away.waitReady()
        try Self.agree(cluster)
        // All at once, from what is in segments and from what is in the log.
        for machine in cluster.machines {
            if machine.id == 2 { machine.kill() } else { try machine.stop() }
        }
        for machine in cluster.machines { machine.start() }
        for machine in cluster.machines { try machine.waitReady() }
        try Self.agree(cluster)
        let known = cluster.machine(3).image.sortedTopics.map(\.name)
        expectEqual(known.filter { !$0.hasPrefix("__") }, ["kept", "later"])
        expectTrue(try cluster.metadataLog(on: cluster.machine(3)).start > 0)
        try cluster.createTopic("last", on: [[3, 2, 1]])
    }

    @Test func `a node whose disk was full during a snapshot starts with all the metadata`() throws
    {
        let cluster = try NodeCluster(
            seed: 1,
            metadataSnapshotRecords: 40,
            retentionCheckMilliseconds: 200
        )
        try cluster.createTopic("kept", on: [[1, 2]])
        let full = cluster.machine(3)
        try cluster.eventually("the node has the topic") { full.topic("kept") != nil }
        try cluster.flush(full)
        let flushed = try cluster.metadataLog(on: full).end
        // A checkpoint still fits, so that one without the dropped segments could be written.
        full.disk.failure = { operation, path in
            operation == .write && path.hasSuffix(".log") ? .noSpace : nil
        }
        for number in 0..<20 {
            try cluster.createTopic("brief-\(number)", on: [[1, 2]])
            try cluster.deleteTopic("brief-\(number)")
            if number == 0 { try cluster.flush(full) }
        }
        _ = cluster.simulation.run(for: .seconds(10))
        try #require(try cluster.metadataLog(on: full).start > flushed)
        full.kill()
        full.disk.failure = nil
        full.start()
        try full.waitReady()
        #expect(full.topic("kept") != nil)
        try Self.agree(cluster)
    }
}
