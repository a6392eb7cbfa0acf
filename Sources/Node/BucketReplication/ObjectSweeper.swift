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
/// would only make its leader send the appends directly. So a store of their own needs no owner.
struct ObjectSweeper {
    enum Place {
        /// The node's bucket.
        case shared(Bucket)
        /// The store of `replication.bucket.url`.
        case own(RetryingStore)
        /// The node's bucket, which may still have objects from before that setting.
        case former(Bucket)
    }

    private static let maxKeysPerSweep = 100_000
    /// Listings of the former place may be slow, so they end once this many have shown no object.
    private static let lastSweeps = 3

    let nodeID: NodeID
    let place: Place
    let metadata: MetadataService
    let published: PublishedImage
    let conditions: NodeConditions
    let interval: Nanoseconds

    private var bucket: Bucket? {
        switch place {
        case .shared(let bucket), .former(let bucket): bucket
        case .own: nil
        }
    }

    private var source: any ObjectSource {
        switch place {
        case .shared(let bucket), .former(let bucket): bucket.reader
        case .own(let store): store
        }
    }

    func run() async {
        let conditionKey = "replication-objects " + source.url
        // The keys of the last listing that has succeeded.
        var listed: Set<String>?
        var emptySweeps = 0
        defer { conditions.set(conditionKey, to: nil) }
        while emptySweeps < Self.lastSweeps {
            await metadata.loop.sleep(for: interval)
            var failure: ObjectStoreError?
            if await metadata.leader == nodeID, published.current.featureLevel >= .level5,
                bucket?.ownership.isConfirmed != false
            {
                failure = await sweep(&listed)
                if case .former = place {
                    emptySweeps = listed?.isEmpty == true ? emptySweeps + 1 : 0
                }
            }
            conditions.set(
                conditionKey,
                to: failure.map {
                    BucketReplication.condition("objects of replication cannot be deleted: \($0)")
                }
            )
        }
    }

    /// Returns the first failure that nothing else reports; the next sweep repeats the request.
    private func sweep(_ listed: inout Set<String>?) async -> ObjectStoreError? {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .objectsNotSwept { return nil }
        #endif
        do throws(ObjectStoreError) {
            let keys = try await list()
            let old = keys.filter { listed?.contains($0) == true }
            listed = Set(keys)
            if !old.isEmpty { CoverageMark.replicationObjectsSwept.hit() }
            return try await delete(old).first
        } catch {
            // The bucket itself reports a request that fails as a whole.
            return bucket == nil ? error : nil
        }
    }

    private func list() async throws(ObjectStoreError) -> [String] {
        var keys: [String] = []
        var token: String?
        for _ in 0..<Self.maxKeysPerSweep / ObjectPage.maxKeys {
            let page = try await source.list(prefix: ObjectNotice.prefix, after: token)
            keys += page.entries.map(\.key).filter(ObjectNotice.isObjectKey)
            token = page.nextToken
            if token == nil { break }
        }
        return keys
    }

    private func delete(_ keys: [String]) async throws(ObjectStoreError) -> [ObjectStoreError] {
        switch place {
        case .shared(let bucket), .former(let bucket): return try await bucket.delete(keys)
        case .own(let store):
            var failures: [ObjectStoreError] = []
            for start in stride(from: 0, to: keys.count, by: ObjectPage.maxKeys) {
                failures += try await store.delete(Array(keys[start...].prefix(ObjectPage.maxKeys)))
            }
            return failures
        }
    }
}
