import ClusterMetadata
import KafkaWire

/// Finds the partitions that a cut would leave out.
struct CutCoverage {
    private let image: MetadataImage

    init(_ image: MetadataImage) { self.image = image }

    /// Returns the first uncovered partition that a cut requires, or else the topics of the
    /// uncovered ones.
    func gaps(
        omitting omittable: OmittableTopics?,
        _ isCovered: (MetadataImage.Topic, MetadataImage.Partition) -> Bool
    ) -> (required: String?, omitted: [KafkaUUID]) {
        var omitted: [KafkaUUID] = []
        // The collector deletes the objects that a point does not name, so kept topics count too.
        for topic in image.storedTopics {
            guard let found = topic.partitions.first(where: { !isCovered(topic, $0) }) else {
                continue
            }
            guard omittable?.contains(topic, in: image) == true else {
                let kept =
                    "partition \(found.index) of the \(image.undo.description(ofKept: topic))"
                return (topic.isKept ? kept : "\(topic.name)-\(found.index)", [])
            }
            omitted.append(topic.id)
        }
        return (nil, omitted)
    }
}
