import Bytes
package import ClusterMetadata
import KafkaMessages
package import LogStorage
package import Platform
import Synchronization

/// A node's access to its prefix, under which only the cluster that owns it writes or deletes.
///
/// The object `owners/<incarnation>` is written once, conditionally, and holds a cluster's token.
/// That cluster owns the prefix until the next incarnation's object exists.
package final class Bucket: Sendable {
    private enum Ownership {
        case unclaimed
        /// Replicated, and not yet seen in the store by this process.
        case claimed(BucketClaim)
        case confirmed(BucketClaim)
        case denied(BucketClaim, ObjectStoreError)

        var claim: BucketClaim? {
            switch self {
            case .unclaimed: nil
            case .claimed(let claim), .confirmed(let claim), .denied(let claim, _): claim
            }
        }
    }

    package static let ownersPrefix = "owners/"
    private static let ownerLimit = 4096

    private let store: RetryingStore
    private let writer: UInt64
    private let sequence = Atomic<UInt64>(0)
    private let ownership = Mutex(Ownership.unclaimed)

    package init(
        _ store: any ObjectStore,
        loop: EventLoop,
        generator: SeededGenerator,
        metrics: MetricsRegistry
    ) {
        var generator = generator
        writer = generator.next()
        self.store = RetryingStore(
            store,
            attempts: 4,
            loop: loop,
            generator: generator,
            metrics: metrics
        )
    }

    package static func ownerKey(_ incarnation: UInt32) -> String {
        "\(ownersPrefix)\(incarnation)"
    }

    /// Why nothing can be written or read, for the node's health; `nil` if nothing is known against it.
    package var failure: ObjectStoreError? {
        guard case .denied(_, let error) = ownership.withLock({ $0 }) else { return store.failure }
        return error
    }

    // MARK: Ownership

    package var claim: BucketClaim? { ownership.withLock { $0.claim } }

    /// Takes the claim that the committed metadata has.
    package func adopt(_ claim: BucketClaim) {
        ownership.withLock { if $0.claim != claim { $0 = .claimed(claim) } }
    }

    /// Returns if no later cluster had claimed the prefix when this was called.
    package func confirmOwnership() async throws(ObjectStoreError) {
        let known = ownership.withLock { $0 }
        guard let claim = known.claim else {
            throw store.error(.notOwner, "", "the cluster has not claimed the prefix yet")
        }
        do throws(ObjectStoreError) {
            try await checkNoSuccessor(of: claim)
            if case .confirmed = known { return }
            try await writeOwner(claim)
            CoverageMark.prefixClaimed.hit()
            ownership.withLock { if $0.claim == claim { $0 = .confirmed(claim) } }
        } catch {
            if error.reason == .notOwner {
                CoverageMark.ownershipDenied.hit()
                ownership.withLock { if $0.claim == claim { $0 = .denied(claim, error) } }
            }
            throw error
        }
    }

    private func checkNoSuccessor(of claim: BucketClaim) async throws(ObjectStoreError) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .ownershipNotChecked { return }
        #endif
        let key = Self.ownerKey(claim.incarnation &+ 1)
        guard try await owner(key) != nil else { return }
        // A new cluster, such as one whose directories were not prepared, never had the prefix.
        guard claim.isWritten else { throw foreignPrefix(key) }
        throw store.error(
            .notOwner,
            key,
            "a restored cluster has taken this prefix over, so this one writes nothing more there;"
                + " stop this cluster"
        )
    }

    /// Reads before it writes, and again afterwards: some stores ignore the condition.
    private func writeOwner(_ claim: BucketClaim) async throws(ObjectStoreError) {
        let (key, body) = (
            Self.ownerKey(claim.incarnation), ObjectBody(ByteSlice("\(claim.token)\n"))
        )
        var found = try await owner(key)
        if found == nil {
            guard !claim.isWritten else { throw wrongPrefix(claim) }
            do {
                try await store.put(key, body.bytes, checksum: body.checksum, .ifAbsent)
            } catch {
                guard error.reason == .alreadyExists else { throw error }
            }
            found = try await owner(key)
        }
        guard found == body.bytes else { throw foreignPrefix(key) }
    }

    private func foreignPrefix(_ key: String) -> ObjectStoreError {
        store.error(
            .notOwner,
            key,
            "the prefix belongs to another cluster; choose another object.store.url, or continue"
                + " that cluster with `chronik-server restore`"
        )
    }

    /// Uploads to a mistyped URL, or into an empty mount point, would scatter the records over two
    /// places, and local retention would then delete their other copies.
    private func wrongPrefix(_ claim: BucketClaim) -> ObjectStoreError {
        store.error(
            .notOwner,
            Self.ownerKey(claim.incarnation),
            "this cluster has written this object, so its records are elsewhere; correct"
                + " object.store.url, mount the directory that all nodes share, or copy the former"
                + " prefix here. To go on without its objects, create this one with the line"
                + " \(claim.token)"
        )
    }

    private func owner(_ key: String) async throws(ObjectStoreError) -> ByteSlice? {
        do {
            return try await store.get(key, .whole(limit: Self.ownerLimit))
        } catch {
            guard error.reason == .notFound else { throw error }
            return nil
        }
    }

    // MARK: Objects

    /// A name that no object has had; `nil` before the cluster has a claim.
    package func makeName() -> ObjectName? {
        claim.map {
            let number = sequence.add(1, ordering: .relaxed).newValue
            return ObjectName(incarnation: $0.incarnation, writer: writer, sequence: number)
        }
    }

    package func write(
        _ body: ObjectBody,
        to key: String,
        _ condition: PutCondition = .always
    ) async throws(ObjectStoreError) {
        try await confirmOwnership()
        try await store.put(key, body.bytes, checksum: body.checksum, condition)
    }

    /// Deletes any number of objects; returns an error per key that is left.
    package func delete(_ keys: [String]) async throws(ObjectStoreError) -> [ObjectStoreError] {
        var failures: [ObjectStoreError] = []
        for start in stride(from: 0, to: keys.count, by: ObjectPage.maxKeys) {
            try await confirmOwnership()
            failures += try await store.delete(Array(keys[start...].prefix(ObjectPage.maxKeys)))
        }
        return failures
    }

    /// Reading needs no ownership, and its bytes are not checked yet.
    package var reader: any ObjectSource { store }
}
