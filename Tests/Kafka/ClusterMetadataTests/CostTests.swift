import TestSupport
import Testing

@testable import ClusterMetadata

/// What a record costs an image that was published, and so is shared, after every change.
struct CostTests {
    /// An image of so many topics, and the one that another topic makes of it.
    private func images(topics: Int) -> (before: MetadataImage, after: MetadataImage) {
        var cluster = Cluster()
        for number in 0..<topics { cluster.create("topic-\(number)", number: number + 1) }
        let before = cluster.image
        cluster.create("one-more", number: topics + 1)
        return (before, cluster.image)
    }

    /// Counts the values reachable from `value`, but for those in objects that are `known`.
    ///
    /// Arrays and dictionaries count whole, as if they had been copied.
    private func unknownValues(in value: Any, known: inout Set<ObjectIdentifier>) -> Int {
        let mirror = Mirror(reflecting: value)
        if mirror.displayStyle == .class,
            !known.insert(ObjectIdentifier(value as AnyObject)).inserted
        {
            return 0
        }
        return mirror.children.reduce(1) { $0 + unknownValues(in: $1.value, known: &known) }
    }

    @Test func `to make a topic does not cost more the more there are`() {
        let copied = [100, 2_000].map { topics in
            let images = images(topics: topics)
            var known: Set<ObjectIdentifier> = []
            #expect(unknownValues(in: images.before, known: &known) > topics)
            return withExtendedLifetime(images) { unknownValues(in: images.after, known: &known) }
        }
        // Copying 2,000 topics instead of 100 would be twentyfold.
        #expect(copied[1] < copied[0] * 4, "\(copied)")
    }

    /// Makes the subtrees that two maps share trap when they are entered; returns their number.
    private func forbidShared<Key, Value>(
        _ old: PersistentMap<Key, Value>,
        _ new: PersistentMap<Key, Value>
    ) -> Int {
        var forbidden = 0
        for slots in zip(old.root?.slots ?? [], new.root?.slots ?? []) {
            guard case (.child(let left), .child(let right)) = slots, left === right else {
                continue
            }
            left.slots = left.slots.map { _ in .taken }
            forbidden += 1
        }
        return forbidden
    }

    @Test func `what changed is found without looking at what has not`() {
        let (before, after) = images(topics: 2_000)
        // All but one of the root's 32.
        expectEqual(forbidShared(before.topics.byName, after.topics.byName), 31)
        expectEqual(forbidShared(before.topics.names, after.topics.names), 31)
        expectEqual(forbidShared(before.topics.groups, after.topics.groups), 31)
        let delta = MetadataDelta(from: before, to: after)
        expectEqual(delta.createdTopics.map(\.name), ["one-more"])
        expectEqual(delta.partitions.count, 1)
    }
}
