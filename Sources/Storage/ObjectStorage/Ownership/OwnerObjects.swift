import Bytes
import ClusterMetadata
import KafkaWire
import LogStorage
import Platform

/// Reads and writes one cluster's objects under `owners/` (``OwnerListing``).
struct OwnerObjects {
    let store: RetryingStore
    let claim: BucketClaim

    private var ownerKey: String { Bucket.ownerKey(claim.incarnation) }

    /// The object that holds the cluster's claim, if the listing has one.
    func claimKey(in listing: OwnerListing) -> String? {
        if listing.owners.contains(claim.incarnation) { return ownerKey }
        return listing.provisional.contains(claim.incarnation)
            ? OwnerListing.provisionalKey(claim.incarnation) : nil
    }

    func checkNoSuccessor(in listing: OwnerListing) throws(ObjectStoreError) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .ownershipNotChecked { return }
        #endif
        guard listing.owner > claim.incarnation else { return }
        let key = Bucket.ownerKey(listing.owner)
        // A new cluster, such as one whose directories were not prepared, never had the prefix.
        guard claim.isWritten else { throw foreignPrefix(key) }
        throw store.error(
            .notOwner,
            key,
            "a restored cluster has taken this prefix over, so this one writes nothing more there;"
                + " stop this cluster"
        )
    }

    func checkToken(at key: String) async throws(ObjectStoreError) {
        guard let object = try await read(key) else { throw wrongPrefix }
        guard OwnerListing.lines(of: object).first == "\(claim.token)" else {
            throw foreignPrefix(key)
        }
    }

    /// The first cluster owns the prefix at once; a restored one claims it provisionally.
    func writeClaim(after listing: OwnerListing) async throws(ObjectStoreError) {
        guard claim.incarnation > 1 else { return try await writeOwner(claim.incarnation) }
        let points = try await RecoveryPoint.list(in: store)
        guard listing.owner > 0 || !points.isEmpty else {
            throw store.error(.refused, "", "the prefix is empty; mount it, or correct the URL")
        }
        let newest = try await listing.newest(of: points, in: store)
        try await create(
            OwnerListing.provisionalKey(claim.incarnation),
            ByteSlice("\(claim.token)\n\(newest?.description ?? "")\n")
        )
    }

    func writeOwner(_ incarnation: UInt32) async throws(ObjectStoreError) {
        try await create(Bucket.ownerKey(incarnation), ByteSlice("\(claim.token)\n"))
    }

    func write(_ generation: BucketGeneration) async throws(ObjectStoreError) {
        try await create(
            OwnerListing.generationKey(generation.number, of: claim),
            generation.object
        )
    }

    /// `nil` if it was deleted since the listing.
    func generation(_ number: UInt64) async throws(ObjectStoreError) -> BucketGeneration? {
        try await read(OwnerListing.generationKey(number, of: claim))
            .map { BucketGeneration(number: number, object: $0) }
    }

    /// Creates an object if it is absent; the caller then reads which writer won, because some
    /// stores ignore the condition.
    private func create(_ key: String, _ bytes: ByteSlice) async throws(ObjectStoreError) {
        do {
            try await store.put(key, bytes, checksum: ObjectBody(bytes).checksum, .ifAbsent)
        } catch {
            guard error.reason == .alreadyExists else { throw error }
        }
    }

    private func read(_ key: String) async throws(ObjectStoreError) -> ByteSlice? {
        do {
            return try await store.get(key, .whole(limit: OwnerListing.maxObjectBytes))
        } catch {
            guard error.reason == .notFound else { throw error }
            return nil
        }
    }

    // MARK: Errors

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
    var wrongPrefix: ObjectStoreError {
        store.error(
            .notOwner,
            ownerKey,
            "this cluster has claimed its prefix, so its records are elsewhere; correct"
                + " object.store.url, mount the directory that all nodes share, or copy the former"
                + " prefix here. To go on without its objects, create this one with the line"
                + " \(claim.token)"
        )
    }

    func mismatch(_ found: BucketGeneration, own: UInt64) -> ObjectStoreError {
        let cause =
            found.number < own
            ? "this is an old copy of the prefix, as the cluster has written generation \(own);"
                + " correct object.store.url or the mount. To go on without the later objects,"
            : "this cluster did not write this generation, so its data directories are a copy or"
                + " an older state, and it uploads and deletes nothing. If the other cluster is"
                + " permanently gone,"
        return store.error(
            .notOwner,
            OwnerListing.generationKey(found.number, of: claim),
            cause + " run `chronik backup take-over`"
        )
    }
}
