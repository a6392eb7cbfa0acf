import KafkaWire

/// The tables in relation to their topics: which ones readers find, and which ones a restore keeps.
package struct TopicTables {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// The topic whose table has this name; no two topics have the same.
    package func topicOfTable(named name: String) -> MetadataImage.Topic? {
        let found =
            image.topic(name)
            ?? image.topics.topicConfusable(with: name).flatMap { image.topic($0) }
        return found.flatMap { TopicTable.name(ofTopic: $0.name) == name ? $0 : nil }
    }

    /// Whether the topic has a table, or its `iceberg.mode` asks for one.
    package func hasOrAwaitsTable(_ topic: MetadataImage.Topic) -> Bool {
        topic.writesTable || image.tables.live(of: topic.id) != nil
    }

    /// `nil` if readers must not find the table, because it or its topic is deleted.
    package func publishedHead(of table: TopicTable) -> TableVersion? {
        isVisible(table) ? table.progress.head : nil
    }

    package func isVisible(_ table: TopicTable) -> Bool {
        table.state == .live && image.topic(table.topicID) != nil
    }

    /// Whether the bucket may have tables that a restore or a recovery has taken out of the metadata.
    package var mayHaveForgottenTables: Bool {
        image.restore != nil || MajorityRecovery.count(in: image) > 0
    }

    /// The image with the tables as `earlier` has them, for a recovery point.
    ///
    /// The point's logs were captured after `earlier`, so no table is ahead of its log.
    package func withTables(of earlier: MetadataImage) -> MetadataImage {
        var image = image
        for var table in image.tables.all where table.keepsRows {
            guard let progress = earlier.tables[table.folder]?.progress else {
                image.replay(.table(.remove(folder: table.folder)))
                continue
            }
            table.progress = progress
            image.replay(.table(.table(table)))
        }
        return image
    }

    /// The tables for a restored cluster, which has no acts, and none of the old data directories.
    var restoredTables: [TableRecord] {
        image.tables.all.filter { $0.node == nil }.map {
            .table($0.state == .live && image.topic($0.topicID) != nil ? $0 : $0.erasing)
        }
    }
}
