import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// Lists, removes and quarantines the directories of replicas, on one loop's segment worker.
///
/// Each `id` is a ``Partition/directory``, which need not be the partition's name.
package struct ReplicaDirectories: Sendable {
    let localNode: LocalNode
    let dataDisk: DataDisk

    /// The partitions that have a directory here, whether they run or not.
    package func list() async -> [TopicPartition] {
        await dataDisk.segmentWriter.run {
            let topics = dataDisk.dataDirectory + "/topics"
            guard dataDisk.files.exists(topics) else { return [] }
            do {
                return try dataDisk.files.list(topics).compactMap { name in
                    guard let id = TopicPartition(directory: name) else { return nil }
                    return dataDisk.directory(of: id).isClaimed ? id : nil
                }
            } catch {
                warnOfLeftFiles(error)
                return []
            }
        }
    }

    /// Makes the names in all directories durable with one sync; `nil` if that is not possible.
    package func syncVolume() async -> (any Volume)? {
        await dataDisk.segmentWriter.run {
            let topics = dataDisk.dataDirectory + "/topics"
            guard let volume = dataDisk.files.openVolume(of: topics) else { return nil }
            return (try? volume.sync()) == nil ? nil : volume
        }
    }

    /// Whether the election of a survivor excluded this node's replica.
    package func isStale(_ id: TopicPartition) -> Bool {
        let partition = localNode.published.current.topics.partition(inDirectory: id)
        return partition?.assignment.isStale(on: localNode.replicaID.node) == true
    }

    /// Puts a partition's files into the quarantine; returns the error if that failed.
    @discardableResult
    package func quarantine(_ id: TopicPartition, _ reason: QuarantineReason) async -> FileError? {
        let (place, quarantine) = (dataDisk.directory(of: id), dataDisk.quarantine)
        return await dataDisk.segmentWriter.run { () -> FileError? in
            do throws(FileError) {
                var entry: String?
                switch reason {
                // A replica that has started since then owns the directory.
                case .stale where !isStale(id): break
                case .stale, .unknown, .unusable: entry = try place.move(to: quarantine)
                case .contradicted:
                    guard place.files.exists(place.path) else { break }
                    // Every restart detects the fork again, so reuse an existing quarantine entry.
                    entry = quarantine.entry(linking: place.path, filesEndingWith: ".log")
                    if entry == nil { entry = try quarantine.preserve([place.path]) }
                }
                reason.report(id, keptIn: entry, to: localNode, dataDisk: dataDisk)
                return nil
            } catch {
                reason.report(id, failedWith: error, to: localNode, dataDisk: dataDisk)
                return error
            }
        }
    }

    /// Deletes the files of a replica that does not run; those of a stale one are quarantined.
    func remove(_ id: TopicPartition) async {
        guard !isStale(id) else {
            await quarantine(id, .stale)
            return
        }
        let removed: Result<Void, FileError> = await dataDisk.segmentWriter.run {
            Result { () throws(FileError) in try dataDisk.directory(of: id).remove() }
        }
        if case .failure(let error) = removed { warnOfLeftFiles(error) }
    }

    /// The next start tries again.
    private func warnOfLeftFiles(_ error: any Error) {
        localNode.log.warning("files of a removed partition are left", ["error": "\(error)"])
    }

    /// Removes the directory of a partition that does not run here; `image` is current.
    ///
    /// A committed record must explain it: one that deleted its topic id, or that places the
    /// partition elsewhere. A directory that the metadata merely does not name is quarantined.
    package func removeLeft(_ id: TopicPartition, in image: MetadataImage) async {
        let place = dataDisk.directory(of: id)
        let owner: PartitionDirectory.Owner
        switch await dataDisk.segmentWriter.run({ Result { try place.owner() } }) {
        case .success(let found): owner = found
        case .failure(let error): return warnOfLeftFiles(error)
        }
        var isExplained = owner == .unnamed
        if case .topic(let text) = owner, let topicID = KafkaUUID(text) {
            let isMoved =
                image.topics.storedTopic(inDirectory: id.topic)?.id == topicID
                && image.topics.partition(inDirectory: id) != nil
            isExplained = isMoved || image.topics.removed.contains(topicID)
        }
        guard isExplained else {
            await quarantine(id, .unknown)
            return
        }
        localNode.log.info(
            "files of a partition that is not on this node any more are removed",
            ["partition": "\(id)"]
        )
        await remove(id)
    }

    /// Removes the files of a topic's partition that was not started or failed to start.
    package func removeUnstarted(_ id: TopicPartition, of topicID: KafkaUUID) async {
        if await !belongsToOtherTopic(id, than: topicID) { await remove(id) }
    }

    /// Whether the partition's directory belongs, or may belong, to another topic of the same name.
    package func belongsToOtherTopic(_ id: TopicPartition, than topicID: KafkaUUID) async -> Bool {
        let directory = ClaimedDirectory(dataDisk.directory(of: id), topicID: "\(topicID)")
        return await dataDisk.segmentWriter.run {
            (try? directory.belongsToOtherTopic()) ?? true
        }
    }
}
