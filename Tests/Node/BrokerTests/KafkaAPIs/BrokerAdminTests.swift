import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// AlterReplicaLogDirs and UnregisterBroker.
struct BrokerAdminTests {
    @Test func `a replica can be moved only to the directory that it is in`() throws {
        let cluster = try NodeCluster(2, seed: 1)
        try cluster.createTopic("t", on: [[1], [2], [1]])
        let node = cluster.machine(1)
        let own = try cluster.ask(DescribeLogDirsRequest(), version: 2, of: node).results[0].logDir
        var request = AlterReplicaLogDirsRequest()
        for (path, partitions) in [(own, [0, 1, 2, 3]), ("/other", [2])] as [(String, [Int32])] {
            var directory = AlterReplicaLogDirsRequest.AlterReplicaLogDir()
            (directory.path, directory.topics) = (path, [.init()])
            (directory.topics[0].name, directory.topics[0].partitions) = ("t", partitions)
            request.dirs.append(directory)
        }
        let results = try cluster.ask(request, version: 2, of: node).results.flatMap(\.partitions)
        let expected: [ErrorCode] = [
            .none, .replicaNotAvailable, .logDirNotFound, .unknownTopicOrPartition,
        ]
        expectEqual(results.map(\.errorCode), expected.map(\.rawValue))
    }

    @Test func `only a node that is down and has no replica is unregistered`() throws {
        let cluster = try NodeCluster(4, seed: 2)
        let node = cluster.machine(1)
        func unregister(_ id: Int32) throws -> ErrorCode? {
            var request = UnregisterBrokerRequest()
            request.brokerId = id
            return ErrorCode(rawValue: try cluster.ask(request, version: 0, of: node).errorCode)
        }
        try cluster.createTopic("t", on: [[1, 2, 4]])
        try expectEqual(unregister(3), .invalidRequest)
        cluster.machine(4).kill()
        try cluster.eventually("it is fenced") { node.image.broker(4)?.isFenced == true }
        try expectEqual(unregister(4), .invalidRequest)
        expectEqual(node.image.brokers.map(\.mayBeReplaced), [false, false, false, false])
        try expectEqual(cluster.reassign("t", to: [1, 2, 3]), ErrorCode.none)
        try cluster.waitPlaced("t", on: [1, 2, 3])
        try expectEqual(unregister(4), ErrorCode.none)
        expectEqual(node.image.brokers.map(\.id), [1, 2, 3])
        try expectEqual(unregister(4), .brokerIdNotRegistered)
    }
}
