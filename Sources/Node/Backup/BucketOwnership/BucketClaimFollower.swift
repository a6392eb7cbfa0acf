import ClusterMetadata
import ControlPlane
import KafkaMessages
import LogMaintenance
import NodeCore
import ObjectStorage
import Platform

/// Gives the node's bucket the claim that the metadata has, and proposes the first if there is none.
///
/// It also runs the ``BucketMonitor``, and has the metadata record that the claim is in the store.
package struct BucketClaimFollower: Sendable {
    private static let checkInterval = Nanoseconds.seconds(600)
    private static let proposalInterval = Nanoseconds.seconds(1)
    private static let confirmationInterval = Nanoseconds.seconds(5)
    private static let log = Logger("object-store")

    let bucket: Bucket
    let metadata: MetadataService
    let published: PublishedImage
    let conditions: NodeConditions

    package init(
        bucket: Bucket,
        metadata: MetadataService,
        published: PublishedImage,
        conditions: NodeConditions
    ) {
        self.bucket = bucket
        self.metadata = metadata
        self.published = published
        self.conditions = conditions
    }

    /// Adopts the current claim before it returns, and later ones in the background.
    package func start() {
        if let claim = published.current.bucketClaim { bucket.adopt(claim) }
        Task.immediate(executorPreference: metadata.loop) { await run() }
    }

    private func run() async {
        let limiter = LogLimiter(every: .seconds(60), clock: metadata.loop.clock)
        var (proposed, seen): (BucketClaim?, BucketClaim?)
        var monitor = BucketMonitor(
            bucket,
            published: published,
            conditions: conditions,
            clock: metadata.loop.clock
        )
        while true {
            let image = published.current
            let (claim, level) = (image.bucketClaim, image.featureLevel)
            var interval = Self.checkInterval
            if let claim {
                bucket.adopt(claim)
                // The proposer goes first, or nodes with different directories would each claim theirs.
                let isDue =
                    claim.isWritten || image.restore != nil || [proposed, seen].contains(claim)
                seen = claim
                interval = min(Self.confirmationInterval, bucket.ownership.checkInterval)
                if isDue, await confirm(claim, with: &monitor, limiter) {
                    interval = bucket.ownership.checkInterval
                }
            } else if level >= .level2 {
                let first = BucketClaim(incarnation: 1, token: await metadata.newTopicID())
                proposed = first
                await propose(first)
                interval = Self.proposalInterval
            }
            await published.wait(on: metadata.loop, nanoseconds: interval) {
                $0.bucketClaim != claim || $0.featureLevel != level
            }
        }
    }

    /// Returns whether both the store and the metadata say that the claim is written.
    private func confirm(
        _ claim: BucketClaim,
        with monitor: inout BucketMonitor,
        _ limiter: LogLimiter
    ) async -> Bool {
        do {
            if claim.isWritten {
                try await monitor.check()
            } else {
                try await bucket.ownership.confirm()
            }
        } catch {
            limiter.limited { _ in
                Self.log.warning("the object store cannot be used", ["error": "\(error)"])
            }
            return false
        }
        if !claim.isWritten { await propose(claim.written) }
        return claim.isWritten
    }

    /// ``run()`` proposes again until the metadata has the claim.
    private func propose(_ claim: BucketClaim) async {
        _ = try? await metadata.write(MetadataCommand(.bucket(.claim(claim))))
    }
}
