import Admin
import ClusterMetadata
import NodeCore
import ObjectStorage
import Platform

/// A node's periodic check of its prefix, which health and local retention depend on.
///
/// It raises the generation after the start and as a heartbeat, and has a restored cluster take the
/// prefix over once its predecessors have been inactive for long.
package struct BucketMonitor: Sendable {
    private static let longestHeartbeat = Nanoseconds.seconds(3_600)
    private static let conditionKind = "bucket_not_taken_over"

    private let bucket: Bucket
    private let published: PublishedImage
    private let conditions: NodeConditions
    private let clock: any Clock
    private var predecessors = PredecessorWatch()
    private var lastRaise: (generation: BucketGeneration?, seen: MonotonicTime) = (nil, 0)

    package init(
        _ bucket: Bucket,
        published: PublishedImage,
        conditions: NodeConditions,
        clock: any Clock
    ) {
        self.bucket = bucket
        self.published = published
        self.conditions = conditions
        self.clock = clock
    }

    package mutating func check() async throws(ObjectStoreError) {
        do throws(ObjectStoreError) {
            let standing = try await bucket.ownership.confirm()
            conditions.set(Self.conditionKind, to: standing.isProvisional ? notTakenOver : nil)
            if isRaiseDue() { try await bucket.ownership.raise() }
            guard standing.isProvisional,
                try await predecessors.isUnresponsive(in: bucket, standing)
            else { return }
            try await Self.takeOver(bucket, conditions, because: "earlier clusters are inactive")
        } catch {
            // The fault that keeps this node from the store may affect the predecessor too.
            predecessors = PredecessorWatch()
            throw error
        }
    }

    package static func requestTakeover(
        of bucket: Bucket?,
        conditions: NodeConditions
    ) async -> BucketTakeover {
        guard let bucket else {
            return .refused(reason: "this node has no object store; set object.store.url")
        }
        do {
            try await takeOver(bucket, conditions, because: "an operator asked for it")
            return .done(url: bucket.reader.url)
        } catch {
            let reason = "\(error)"
            return error.reason == .notOwner
                ? .refused(reason: reason) : .unavailable(reason: reason)
        }
    }

    private static func takeOver(
        _ bucket: Bucket,
        _ conditions: NodeConditions,
        because reason: String
    ) async throws(ObjectStoreError) {
        try await bucket.ownership.takeOver()
        conditions.set(conditionKind, to: nil)
        Logger("object-store").info(
            "the cluster has taken its prefix over",
            ["url": bucket.reader.url, "reason": reason]
        )
    }

    private mutating func isRaiseDue() -> Bool {
        let (image, now) = (published.current, clock.monotonic)
        let written = image.bucketGenerations.written
        if written != lastRaise.generation { lastRaise = (written, now) }
        guard bucket.ownership.hasRaised else { return true }
        let heartbeat = min(Self.longestHeartbeat, bucket.ownership.inactivityTimeout / 4)
        return image.featureLevel >= .level3
            && (written == nil || now - lastRaise.seen >= heartbeat)
    }

    private var notTakenOver: NodeCondition {
        NodeCondition(
            severity: .warning,
            kind: Self.conditionKind,
            message:
                "this restored cluster shares \(bucket.reader.url) with its predecessor; unless"
                + " this is a rehearsal, stop the predecessor and run `chronik backup take-over`"
        )
    }
}
