import Bytes
import ClusterMetadata
import LogStorage
import Platform
import Synchronization

/// A node's access to its prefix, which checks ``PrefixOwnership`` around every change.
package final class Bucket: Sendable {
    package static let ownersPrefix = "owners/"

    package let ownership: PrefixOwnership
    private let store: RetryingStore
    private let writer: UInt64
    private let sequence = Atomic<UInt64>(0)

    package init(
        _ store: any ObjectStore,
        silenceMilliseconds: Milliseconds = ObjectStorageSettings.defaultSilenceMilliseconds,
        loop: EventLoop,
        generator: SeededGenerator,
        metrics: MetricsRegistry
    ) {
        var generator = generator
        writer = generator.next()
        let tokens = SeededGenerator(seed: generator.next())
        self.store = RetryingStore(
            store,
            attempts: 4,
            loop: loop,
            generator: generator,
            metrics: metrics
        )
        ownership = PrefixOwnership(
            self.store,
            inactivityTimeout: silenceMilliseconds.inNanoseconds,
            clock: loop.clock,
            generator: tokens
        )
    }

    package static func ownerKey(_ incarnation: UInt32) -> String {
        "\(ownersPrefix)\(incarnation)"
    }

    /// Why the bucket cannot be written or read, for the node's health; `nil` if no failure is
    /// known.
    package var failure: ObjectStoreError? { ownership.failure ?? store.failure }

    package var pacer: RequestPacer { store.pacer }

    package var claim: BucketClaim? { ownership.claim }

    /// Adopts the claim from the committed metadata.
    package func adopt(_ claim: BucketClaim) { ownership.adopt(claim) }

    // MARK: Objects

    /// A name that no object has had; `nil` before the cluster has a claim.
    package func makeName() -> ObjectName? {
        claim.map {
            let number = sequence.add(1, ordering: .relaxed).newValue
            return ObjectName(incarnation: $0.incarnation, writer: writer, sequence: number)
        }
    }

    /// Returns once the object is under the prefix, and the prefix is still the cluster's.
    package func write(
        _ body: ObjectBody,
        to key: String,
        _ condition: PutCondition = .always
    ) async throws(ObjectStoreError) {
        try await ownership.confirm()
        try await store.put(key, body.bytes, checksum: body.checksum, condition)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .uploadNotConfirmed { return }
        #endif
        try await ownership.confirmAfterWrite()
        try await readBack(body, at: key)
    }

    /// Writes objects in their order, with one check of the ownership before and after them all.
    ///
    /// The caller has just made the check before, which gave it `standing`.
    package func write(
        _ objects: [(key: String, body: ObjectBody)],
        after standing: PrefixOwnership.Standing
    ) async throws(ObjectStoreError) {
        for (key, body) in objects {
            try await store.put(key, body.bytes, checksum: body.checksum, .always)
        }
        try await ownership.confirmAfterWrite()
        for (key, body) in objects { try await readBack(body, at: key) }
    }

    /// A volume may have been unmounted during just the write.
    private func readBack(_ body: ObjectBody, at key: String) async throws(ObjectStoreError) {
        let end = body.bytes.count
        do {
            _ = try await store.get(key, end > 0 ? .range(end - 1..<end) : .whole(limit: 0))
        } catch {
            guard error.reason == .notFound || error.reason == .damaged else { throw error }
            let lost = store.error(
                .unavailable,
                key,
                "the store does not return an object that it has just accepted"
            )
            ownership.record(lost)
            throw lost
        }
    }

    /// Deletes any number of objects; returns an error per key that is left.
    package func delete(_ keys: [String]) async throws(ObjectStoreError) -> [ObjectStoreError] {
        var failures: [ObjectStoreError] = []
        for start in stride(from: 0, to: keys.count, by: ObjectPage.maxKeys) {
            try await ownership.confirm()
            failures += try await store.delete(Array(keys[start...].prefix(ObjectPage.maxKeys)))
        }
        return failures
    }

    /// The recovery points of this cluster and of earlier ones, oldest first.
    package func points() async throws(ObjectStoreError) -> [RecoveryPointID] {
        let own = claim?.incarnation ?? .max
        return try await RecoveryPoint.list(in: store).filter { $0.incarnation <= own }
    }

    /// Access for reading, which needs no ownership; the bytes are not checked yet.
    package var reader: any ObjectSource { store }
}
