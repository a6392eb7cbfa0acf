import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform

/// The newest recovery point in the bucket, which may have more data than the survivors of a lost
/// majority.
///
/// It is not part of a plan's id, so a survivor that cannot read the bucket can still apply the
/// plan.
package struct BucketSurvey: Sendable {
    private struct Saved {
        let point: RecoveryPoint
        let claim: BucketClaim?
        var manifests: [SurvivorState.Replica.Key: PartitionManifest] = [:]
    }

    private enum Contents {
        case notRead(reason: String)
        /// The newest point of each incarnation: a rehearsed restore writes its own under the prefix.
        case read([Saved], url: String)
    }

    private let contents: Contents

    /// A survey for a node without an object store.
    package init() {
        contents = .notRead(
            reason: "object.store.url is not set; give the node's configuration with --config"
        )
    }

    package init(failure: any Error) { contents = .notRead(reason: "\(failure)") }

    package init(reading source: any ObjectSource) async throws(ObjectStoreError) {
        var points: [Saved] = []
        for id in try await RecoveryPoint.list(in: source).reversed()
        where id.incarnation != points.last?.point.id.incarnation {
            let point = try await RecoveryPoint.read(id, from: source)
            var saved = Saved(
                point: point,
                claim: try await point.readMetadata(from: source).image.bucketClaim
            )
            for part in point.parts {
                for partition in try await part.read(from: source).partitions {
                    saved.manifests[.init(topicID: partition.topicID, index: partition.index)] =
                        partition.manifest
                }
            }
            points.append(saved)
        }
        contents = .read(points, url: source.url)
    }

    private func newest(of plan: RecoveryPlan) -> Saved? {
        guard case .read(let points, _) = contents else { return nil }
        return points.first { $0.claim?.token == plan.image.bucketClaim?.token }
    }

    func manifest(
        ofTopic id: KafkaUUID,
        _ index: Int32,
        in plan: RecoveryPlan
    ) -> PartitionManifest? {
        newest(of: plan)?.manifests[.init(topicID: id, index: index)]
    }

    /// Empty for a cluster that has never used a bucket.
    func text(for plan: RecoveryPlan) -> String {
        let lines: [String]
        switch contents {
        case .notRead(let reason):
            guard plan.image.bucketClaim != nil else { return "" }
            lines = [
                "WARNING: the cluster's bucket may have newer records, and was not read: \(reason)"
            ]
        case .read(_, let url):
            lines =
                newest(of: plan).map { compare($0, at: url, with: plan) } ?? [
                    "WARNING: the bucket at \(url) has no recovery point that the survivors know as their"
                        + " cluster's; check object.store.url, and see `chronik-server restore --list`"
                ]
        }
        return "\n" + lines.map { Logger.escapingControls($0) + "\n" }.joined() + "\n"
    }

    private func compare(_ saved: Saved, at url: String, with plan: RecoveryPlan) -> [String] {
        let (point, manifests) = (saved.point, saved.manifests)
        var newer: [String] = []
        let ends = Dictionary(plan.partitions.map { ($0.key, $0.endOffset) }) { first, _ in first }
        for topic in point.topics where !plan.image.topics.removed.contains(topic.id) {
            for index in 0..<Int32(clamping: topic.partitions) {
                let key = SurvivorState.Replica.Key(topicID: topic.id, index: index)
                let last = manifests[key]?.extents.last { $0.content != nil }
                guard let end = last?.offsets.upperBound, end > ends[key] ?? 0 else {
                    continue
                }
                let own = ends[key].map { "have it up to \($0)" } ?? "do not know it"
                newer.append(
                    "  \(topic.name)-\(key.index) up to offset \(end); the survivors \(own)"
                )
            }
        }
        let name =
            "recovery point \(point.id) of \(UTCText.iso8601(milliseconds: point.time.rawValue))"
        guard !newer.isEmpty else {
            return ["The bucket's newest \(name) has no log that ends later."]
        }
        let fate =
            plan.image.featureLevel >= .level3
            ? "The recovered cluster keeps that point until you delete it. It uploads again after"
                + " `chronik backup take-over`."
            : "Below feature level 3 the recovered cluster lets that point expire, so copy the prefix first."
        return ["WARNING: the bucket has a newer \(name), with records that this plan loses:"]
            + newer + [
                "To have them, restore instead: chronik-server restore --from \(url) --point \(point.id)",
                fate,
            ]
    }
}

extension RecoveryPlan.Partition {
    fileprivate var key: SurvivorState.Replica.Key { .init(topicID: topicID, index: id.partition) }
}
