import ClusterMetadata
import ControlPlane
import NodeCore
import ObjectStorage
import Platform

/// The bucket's generations in the cluster's metadata.
package struct MetadataGenerationLog: GenerationLog {
    /// Weak, since it holds the shards, which hold the bucket.
    weak var metadata: MetadataService?
    let published: PublishedImage
    let url: String

    package init(metadata: MetadataService? = nil, published: PublishedImage, url: String) {
        self.metadata = metadata
        self.published = published
        self.url = url
    }

    package var applied: BucketGenerations? {
        published.read { $0.featureLevel >= .level3 ? $0.bucketGenerations : nil }
    }

    package func catchUp() async throws(ObjectStoreError) {
        guard (try? await metadata?.linearizableImage()) != nil else { throw noLeader }
        await metadata?.notifyApplied()
    }

    package func replace(
        _ old: BucketGenerations,
        with new: BucketGenerations
    ) async throws(ObjectStoreError) {
        let command = MetadataCommand(.bucket(.replaceGenerations(old, with: new)))
        guard let metadata, (try? await metadata.write(command)) != nil else { throw noLeader }
        // The response may precede the commit.
        await published.wait(on: metadata.loop, nanoseconds: .seconds(5)) {
            $0.bucketGenerations != old
        }
    }

    private var noLeader: ObjectStoreError {
        ObjectStoreError(.unavailable, at: url, "no metadata leader confirms the generation")
    }
}
