import ClusterMetadata
import KafkaMessages
import Platform
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// Deletions of topics that are kept, brought back, or final at once.
extension NodeCluster {
    func waitForUndoLevel() throws {
        try eventually("level 4") { up.allSatisfy { $0.image.featureLevel >= .level4 } }
    }

    /// From now on a deleted topic's files go at once.
    func keepNothingForUndo() throws {
        try waitForUndoLevel()
        var config = IncrementalAlterConfigsRequest.AlterableConfig()
        (config.name, config.value) = ("undo.retention.ms", "0")
        var request = IncrementalAlterConfigsRequest()
        request.resources = [.init()]
        (request.resources[0].resourceType, request.resources[0].configs) = (4, [config])
        try #require(ask(request, version: 1).responses.map(\.errorCode) == [0])
    }

    /// Returns the act.
    @discardableResult
    func deleteAndKeep(_ name: String) throws -> Int64 {
        try waitForUndoLevel()
        let id = try unwrap(up[0].topic(name)).id
        try deleteTopic(name)
        try eventually("\(name) is kept") {
            up.allSatisfy { $0.image.storedTopic(id)?.isKept == true }
        }
        return try unwrap(up[0].image.undo.acts(of: id).last).id
    }

    func write(undo command: UndoCommand) throws {
        let metadata = try unwrap(up[0].node).admin.metadata
        try perform { _ in try await metadata.write(MetadataCommand(.undo(command))).requireDone() }
    }

    /// Undoes a deletion, and runs until the topic is led above its name's epoch floor.
    func bringBack(_ act: Int64, as name: String) throws {
        try write(undo: .begin(act: act, name: name))
        try waitUntilBack(name)
    }

    func waitUntilBack(_ name: String) throws {
        try eventually("\(name) is back") {
            up.allSatisfy { machine in
                guard let topic = machine.topic(name), let node = machine.node else { return false }
                return topic.partitions.allSatisfy { partition in
                    // A standalone node reports no leaderships.
                    let own = node.admin.shards[0].localNode.leaders.epoch(of: partition.groupID)
                    let epoch = node.admin.cluster.network == nil ? own : partition.leadership.epoch
                    return epoch ?? -1 > topic.epochFloor
                }
            }
        }
    }
}
