import ClusterMetadata
import NodeCore
import Platform

/// Copies the finalized feature level, and the cluster's id that comes with level 3, into
/// `meta.properties`.
///
/// A release that cannot read the directory then refuses it before it opens a log. The metadata
/// log has the level too, so a failed write loses nothing; the next start repeats it.
package struct FeatureLevelMarker: Sendable {
    private static let checkInterval = Nanoseconds.seconds(600)

    let published: PublishedImage
    let files: FileSystem
    let worker: Worker
    let onStored: @Sendable (FeatureLevel) -> Void

    /// `onStored` gets each level that the file is known to hold.
    package init(
        published: PublishedImage,
        files: FileSystem,
        worker: Worker,
        onStored: @escaping @Sendable (FeatureLevel) -> Void
    ) {
        self.onStored = onStored
        self.published = published
        self.files = files
        self.worker = worker
    }

    /// Stores the current level, then each later one in the background, up to `supported`.
    package func follow(
        _ stored: DirectoryProperties,
        upTo supported: FeatureLevel,
        on loop: EventLoop
    ) async {
        guard let current = await update(stored) else { return }
        onStored(current.featureLevel)
        guard current.featureLevel < supported else { return }
        Task.immediate(executorPreference: loop) {
            await published.wait(on: loop, nanoseconds: Self.checkInterval) {
                $0.featureLevel > current.featureLevel
            }
            await follow(current, upTo: supported, on: loop)
        }
    }

    /// Returns the file's new content; `nil` if it cannot be written.
    private func update(_ stored: DirectoryProperties) async -> DirectoryProperties? {
        var changed = stored
        let image = published.current
        changed.featureLevel = max(stored.featureLevel, image.featureLevel)
        changed.clusterUUID = stored.clusterUUID ?? image.clusterUUID
        // Release 0.1.0 writes none.
        changed.hasChecksum = true
        guard changed != stored else { return stored }
        do {
            try await changed.write(files, on: worker)
            return changed
        } catch {
            Logger("broker").warning(
                "the feature level cannot be stored in meta.properties; the next start tries again",
                ["error": "\(error)"]
            )
            return nil
        }
    }
}
