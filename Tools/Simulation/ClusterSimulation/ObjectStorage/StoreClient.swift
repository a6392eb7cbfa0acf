import Bytes
import KafkaHistory
import LogStorage
import ObjectStorage
import Platform
import Simulator

/// One node's client of the bucket: it damages what the node reads, and checks that it may write.
final class StoreClient: ObjectStore, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    enum Role { case cluster, copy, rehearsal }

    /// More changes than a node has under way at once.
    private static let maxAllowedChanges = 16

    private let role: Role
    private let host: String
    private let incarnation: UInt32
    private let bucket: AuditedBucket
    /// How often the node has found no later owner, less the changes that it has begun.
    ///
    /// A check and the change that it allows are two requests, and a takeover may come between them.
    private var allowedChanges = 0
    /// The keys of the changes that it has begun; a retry needs no check of its own.
    private var changes: Set<[String]> = []

    init(of host: String, incarnation: UInt32, to bucket: AuditedBucket, role: Role = .cluster) {
        self.role = role
        self.host = host
        self.incarnation = incarnation
        self.bucket = bucket
    }

    var url: String { bucket.store.url }

    private var successorKey: String { Bucket.ownerKey(incarnation + 1) }

    func get(_ key: String, _ part: ObjectPart) async throws(ObjectStoreError) -> ByteSlice {
        let bytes = try await bucket.faults.target().get(key, part)
        guard key.hasPrefix(ObjectName.prefix) else { return bytes }
        guard !bucket.faults.lostKeys.contains(key), let read = bucket.faults.damage(bytes) else {
            throw error(.notFound, key, "no such object")
        }
        return read
    }

    func list(prefix: String, after token: String?) async throws(ObjectStoreError) -> ObjectPage {
        let page = try await bucket.faults.target().list(prefix: prefix, after: token)
        if prefix == Bucket.ownersPrefix, page.nextToken == nil,
            !page.entries.contains(where: { $0.key == successorKey })
        {
            allowedChanges = min(max(0, allowedChanges) + 1, Self.maxAllowedChanges)
        }
        let entries = page.entries.filter { !bucket.faults.lostKeys.contains($0.key) }
        return ObjectPage(entries: entries, nextToken: page.nextToken)
    }

    func put(
        _ key: String,
        _ body: ByteSlice,
        checksum: UInt32,
        _ condition: PutCondition
    ) async throws(ObjectStoreError) {
        if !key.hasPrefix(Bucket.ownersPrefix) { checkOwnership("writes", [key]) }
        if role == .copy, let id = RecoveryPointID(key: key) { bucket.pointsOfCopies.insert(id) }
        try await bucket.faults.target(writing: key).put(key, body, checksum: checksum, condition)
    }

    func delete(_ keys: [String]) async throws(ObjectStoreError) -> [ObjectStoreError] {
        checkOwnership("deletes", keys)
        if let key = keys.first(where: { !mayDelete($0) }) {
            bucket.report(.notOwner, "the \(role) on \(host) deletes \(key) of another cluster")
        }
        return try await bucket.faults.target().delete(keys)
    }

    private func mayDelete(_ key: String) -> Bool {
        guard role != .copy else { return false }
        let writer = ObjectName(key: key)?.incarnation ?? RecoveryPointID(key: key)?.incarnation
        guard let writer, writer != incarnation else { return true }
        return writer < incarnation && bucket.store.objects[Bucket.ownerKey(incarnation)] != nil
    }

    private func checkOwnership(_ verb: String, _ keys: [String]) {
        guard changes.insert([verb] + keys).inserted else { return }
        allowedChanges -= 1
        let objects = bucket.store.objects
        if objects[Bucket.ownerKey(incarnation)] == nil,
            objects[OwnerListing.provisionalKey(incarnation)] == nil
        {
            bucket.report(.notOwner, "\(host) \(verb) \(keys) before its cluster owns the prefix")
        } else if objects[successorKey] != nil, allowedChanges < 0 {
            bucket.report(.notOwner, "\(host) \(verb) \(keys) after another cluster took over")
        }
    }
}
