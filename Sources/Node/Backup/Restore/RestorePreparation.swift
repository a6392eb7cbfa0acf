import ClusterMetadata
import Cryptography
import LogStorage
import NodeCore
import ObjectStorage
import Platform

/// A recovery point that was read and verified, and what an operator should know before using it.
package struct RestorePlan: Sendable {
    package let point: RecoveryPoint
    /// The newest point under the prefix; its time shows whether a cluster still writes there.
    package let newest: RecoveryPoint?
    /// Unless a point was asked for: the newest of each other cluster that shares the prefix.
    package let alternatives: [RecoveryPoint]
    /// The keys of objects with records that the point names and the store lacks, sorted.
    package let missingObjects: [String]
    /// The state that the restored cluster lacks.
    package let differences: [Difference]
    package let userCount: Int
    /// Never ``SavedUsers/Contents/wrongKey``.
    package let users: SavedUsers.Contents
    package let aclCount: Int
    package let quotaEntityCount: Int
    let highestOwner: UInt32
}

/// Implements `chronik-server restore`; it only reads the store, and retries nothing.
package enum RestorePreparation {
    /// A point under the prefix, or why it cannot be read.
    package struct Listed: Sendable {
        package let id: RecoveryPointID
        package let root: Result<RecoveryPoint, ObjectStoreError>
    }

    /// The points that have not expired, newest first.
    package static func list(in source: any ObjectSource) async throws(ObjectStoreError) -> [Listed]
    {
        var listed: [Listed] = []
        let owners = try await OwnerListing(of: source)
        let ids = try await RecoveryPoint.list(in: source)
        let provisional = try await owners.provisionalWriters(of: ids, in: source)
        var kept: Set<RecoveryPointID>?
        for id in ids.reversed() {
            // A cluster that has not taken the prefix over expires only its own points.
            if let last = listed.last?.id.incarnation, last != id.incarnation,
                provisional[last] != nil
            {
                kept = nil
            }
            guard kept?.contains(id) ?? true else { continue }
            do {
                let point = try await RecoveryPoint.read(id, from: source)
                kept = kept ?? Set(point.predecessors)
                listed.append(Listed(id: id, root: .success(point)))
            } catch {
                // A running cluster has deleted it since the listing.
                if error.reason == .notFound { continue }
                guard error.reason == .damaged else { throw error }
                listed.append(Listed(id: id, root: .failure(error)))
            }
        }
        return listed
    }

    /// Reads and verifies a point, or else the newest if that cannot be a rehearsal's.
    ///
    /// `progress` gets the parts done and their number.
    package static func plan(
        from source: any ObjectSource,
        point wanted: String? = nil,
        key: EncryptionKey? = nil,
        progress: (_ done: Int, _ total: Int) -> Void = { _, _ in }
    ) async throws -> RestorePlan {
        // First, so that a cluster that takes the prefix over meanwhile is not displaced unseen.
        let owners = try await OwnerListing(of: source)
        let listed = try await list(in: source)
        let ids = listed.map(\.id).sorted()
        let newest = try await owners.newest(of: ids, in: source)
        let point = try choose(wanted ?? newest?.description, from: listed, at: source.url)
        let provisional = try await owners.provisionalWriters(of: ids, in: source)
        let others =
            wanted != nil || provisional.isEmpty ? [] : alternatives(to: point.id, in: listed)
        // The store does not distinguish a rehearsal from a real restore, and a wrong guess loses
        // records.
        guard provisional[point.id.incarnation] == nil || others.isEmpty else {
            let choices = ([point] + others).map {
                "--point \($0.id) (\(UTCText.iso8601(milliseconds: $0.time.rawValue)))"
            }
            throw RestoreError(
                "recovery point \(point.id) is of a restored cluster that never took \(source.url)"
                    + " over, so it may be a rehearsal's; choose the cluster to continue with "
                    + choices.joined(separator: " or ")
            )
        }
        var named: Set<ObjectName> = []
        var done = 0
        let cluster = try await SavedCluster(reading: point, from: source) { part in
            named.formUnion(part.usage.named.keys)
            done += 1
            progress(done, point.parts.count)
        }
        let users = cluster.users.contents(with: key)
        guard users != .wrongKey else { throw RestoreError.wrongKey(for: point.id) }
        let highestOwner = owners.owners.union(owners.provisional).reduce(point.id.incarnation, max)
        _ = try cluster.restore(as: highestOwner &+ 1)
        guard highestOwner < .max else {
            throw RestoreError("\(source.url)/\(Bucket.ownerKey(.max)) is no cluster's; delete it")
        }
        let missingObjects = try await missing(of: named, in: source)
        return RestorePlan(
            point: point,
            newest: try? listed.first { $0.id == newest }?.root.get(),
            alternatives: others,
            missingObjects: missingObjects,
            differences: RestoreDifferences(
                cluster: cluster,
                users: users,
                missingObjects: missingObjects
            ).all,
            userCount: cluster.users.count,
            users: users,
            aclCount: cluster.image.acls.count,
            quotaEntityCount: cluster.image.quotas.count,
            highestOwner: highestOwner
        )
    }

    private static func alternatives(to id: RecoveryPointID, in listed: [Listed]) -> [RecoveryPoint]
    {
        var seen: Set = [id.incarnation]
        return listed.compactMap { try? $0.root.get() }.filter {
            seen.insert($0.id.incarnation).inserted
        }
    }

    /// Never falls back on an older point: that would lose records without being asked to.
    private static func choose(
        _ wanted: String?,
        from listed: [Listed],
        at url: String
    ) throws(RestoreError) -> RecoveryPoint {
        guard !listed.isEmpty else {
            throw RestoreError("\(url) has no recovery point; check the bucket and the prefix")
        }
        guard let chosen = listed.first(where: { wanted == nil || "\($0.id)" == wanted }) else {
            throw RestoreError(
                "\(url) has no recovery point \(wanted ?? ""), or it has expired; see --list"
            )
        }
        switch chosen.root {
        case .success(let point): return point
        case .failure(let error):
            throw RestoreError("\(error); choose another with --list and --point")
        }
    }

    /// One request per 1,000 objects; no record is downloaded.
    private static func missing(
        of named: Set<ObjectName>,
        in source: any ObjectSource
    ) async throws(ObjectStoreError) -> [String] {
        var unseen = Set(named.map(\.key))
        var token: String?
        // A store that repeats a token would be listed for ever.
        var tokens: Set<String> = []
        while !unseen.isEmpty {
            let page = try await source.list(prefix: ObjectName.prefix, after: token)
            for entry in page.entries { unseen.remove(entry.key) }
            guard let next = page.nextToken, tokens.insert(next).inserted else { break }
            token = next
        }
        return unseen.sorted()
    }

    // MARK: The directory

    /// Refuses a directory that holds any node data; one that is only prepared may be prepared
    /// again.
    package static func checkEmpty(_ path: String, _ files: FileSystem) throws {
        try DataDirectory.refuseKafkaDirectory(path, files)
        let isUsed =
            try files.exists(path + "/" + DirectoryLayout.propertiesName)
            || ["wal", "topics"].contains {
                try DataDirectory.holdsAnything(path + "/" + $0, files)
            }
        guard isUsed else { return }
        throw RestoreError(
            "\(path) holds the data of a node, and a restore needs an empty directory; move it away,"
                + " or choose another with --data-dir"
        )
    }

    /// Makes the node that starts in the directory restore the plan's point; blocks.
    package static func prepare(
        _ path: String,
        for plan: RestorePlan,
        from url: String,
        files: FileSystem
    ) throws {
        try checkEmpty(path, files)
        let lock = try DataDirectory.lock(path, files)
        defer { withExtendedLifetime(lock) {} }
        try checkEmpty(path, files)
        try files.syncName(of: path)
        var file = RestoreFile(url: url, point: "\(plan.point.id)", highestOwner: plan.highestOwner)
        if case .records(let records) = plan.users { file.restoresUsers = !records.isEmpty }
        try file.write(in: path, files)
    }

    /// Plans and prepares.
    package static func prepare(
        _ path: String,
        from source: any ObjectSource,
        point: String? = nil,
        key: EncryptionKey? = nil,
        files: FileSystem
    ) async throws -> RestorePlan {
        let plan = try await plan(from: source, point: point, key: key)
        try prepare(path, for: plan, from: source.url, files: files)
        return plan
    }
}
