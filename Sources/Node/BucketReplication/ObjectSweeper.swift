import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import ObjectStorage
import Platform

/// Deletes the objects of all nodes, also of those that have crashed, while this node leads the
/// metadata.
///
/// An object is deleted once two listings have shown it, so no clock decides. Deleting one too early
/// would only make its leader send the appends directly.
struct ObjectSweeper {
    private static let maxKeysPerSweep = 100_000
    private static let conditionKey = "replication-objects"

    let nodeID: NodeID
    let bucket: Bucket
    let metadata: MetadataService
    let published: PublishedImage
    let conditions: NodeConditions
    let interval: Int64

    func run() async {
        var listed: Set<String> = []
        while true {
            await metadata.loop.sleep(nanoseconds: interval)
            var failure: ObjectStoreError?
            if await metadata.leader == nodeID, published.current.featureLevel >= .level5,
                bucket.ownership.isConfirmed
            {
                failure = await sweep(&listed)
            }
            conditions.set(
                Self.conditionKey,
                to: failure.map {
                    BucketReplication.condition("objects of replication cannot be deleted: \($0)")
                }
            )
        }
    }

    /// Returns the first deletion that the store refused.
    private func sweep(_ listed: inout Set<String>) async -> ObjectStoreError? {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .objectsNotSwept { return nil }
        #endif
        // The bucket itself reports a request that fails as a whole, and the next sweep repeats it.
        guard let keys = try? await list() else { return nil }
        let old = keys.filter(listed.contains)
        listed = Set(keys)
        if !old.isEmpty { CoverageMark.replicationObjectsSwept.hit() }
        return try? await bucket.delete(old).first
    }

    private func list() async throws(ObjectStoreError) -> [String] {
        var keys: [String] = []
        var token: String?
        for _ in 0..<Self.maxKeysPerSweep / ObjectPage.maxKeys {
            let page = try await bucket.reader.list(prefix: ObjectNotice.prefix, after: token)
            keys += page.entries.map(\.key).filter(ObjectNotice.isObjectKey)
            token = page.nextToken
            if token == nil { break }
        }
        return keys
    }
}
