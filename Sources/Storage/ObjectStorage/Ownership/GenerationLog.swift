import ClusterMetadata
import Platform

/// Where a cluster commits its bucket's generations: the metadata.
package protocol GenerationLog: Sendable {
    /// The generations that this node has applied; `nil` below feature level 3.
    var applied: BucketGenerations? { get }

    /// Returns once ``applied`` has everything that was committed before this call.
    func catchUp() async throws(ObjectStoreError)

    /// Commits `new` if `old` is current; ``applied`` then shows the outcome.
    func replace(
        _ old: BucketGenerations,
        with new: BucketGenerations
    ) async throws(ObjectStoreError)
}
