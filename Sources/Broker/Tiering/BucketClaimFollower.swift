import ClusterMetadata
import KafkaMessages
import ObjectStorage
import Platform

/// Gives the node's bucket the claim that the metadata has, and proposes the first if there is none.
struct BucketClaimFollower: Sendable {
    private static let checkInterval = Int64.seconds(600)
    private static let retryInterval = Int64.seconds(1)

    let bucket: Bucket
    let metadata: MetadataService
    let published: PublishedImage

    /// Adopts the current claim before it returns, and later ones in the background.
    func start() {
        Task.immediate(executorPreference: metadata.loop) { await run() }
    }

    private func run() async {
        let loop = metadata.loop
        while true {
            let image = published.current
            let (claim, level) = (image.bucketClaim, image.featureLevel)
            if let claim {
                bucket.adopt(claim)
                // Only a restore replaces a claim, and only once.
                if image.restore != nil { return }
            } else if level >= .level2 {
                let first = BucketClaim(incarnation: 1, token: await metadata.newTopicID())
                _ = try? await metadata.write(MetadataCommand(.bucket(.claim(first))))
            }
            let isDue = claim == nil && level >= .level2
            await published.wait(
                on: loop,
                nanoseconds: isDue ? Self.retryInterval : Self.checkInterval
            ) { $0.bucketClaim != claim || $0.featureLevel != level }
        }
    }
}
