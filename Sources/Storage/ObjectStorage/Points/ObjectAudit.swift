import LogStorage
import Platform

/// Finds the objects that recovery points name and that the bucket lacks, or has only in part.
///
/// A sweep looks in a listing for the objects that were named when it began. In a large bucket it
/// continues over several points.
package struct ObjectAudit: Sendable {
    /// The pages that are listed per point.
    package static let maxPages = 100

    private struct Sweep {
        var unseen: [ObjectName: Int]
        var token: String?
    }

    private var sweep: Sweep?

    package init() {}

    /// The missing objects if a sweep ends, and otherwise none; `named` has the minimum size of
    /// each object that a new point names.
    package mutating func missing(
        of named: [ObjectName: Int],
        in source: any ObjectSource
    ) async throws(ObjectStoreError) -> Set<ObjectName> {
        // After an error the next sweep begins anew: the store may no longer accept the token.
        var current = sweep.take() ?? Sweep(unseen: named)
        for _ in 0..<Self.maxPages {
            guard !current.unseen.isEmpty else { return [] }
            let page = try await source.list(prefix: ObjectName.prefix, after: current.token)
            for entry in page.entries {
                guard let name = ObjectName(key: entry.key), let size = current.unseen[name],
                    entry.size >= size
                else { continue }
                current.unseen[name] = nil
            }
            current.token = page.nextToken
            if current.token == nil { return Set(current.unseen.keys.filter { named[$0] != nil }) }
        }
        if !current.unseen.isEmpty { sweep = current }
        return []
    }
}
