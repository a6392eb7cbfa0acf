import Bytes
import Platform

/// The position of a record in its partition.
@usableFromInline
package struct Offset: TypedPoint, Strideable, BinaryCodable {
    @usableFromInline package typealias Distance = Int64

    @usableFromInline package let rawValue: Int64

    @inlinable package init(_ rawValue: Int64) { self.rawValue = rawValue }

    @inlinable package static var zero: Offset { Offset(0) }

    // `Strideable` would compare by the distance, which can overflow.
    @inlinable package static func == (left: Offset, right: Offset) -> Bool {
        left.rawValue == right.rawValue
    }
    @inlinable package static func < (left: Offset, right: Offset) -> Bool {
        left.rawValue < right.rawValue
    }

    @inlinable package func advanced(by count: Int64) -> Offset { self + count }
    @inlinable package func distance(to other: Offset) -> Int64 { other - self }
}

/// How often a partition's leadership has changed (KIP-101): the Raft term, in 32 bits.
@usableFromInline
package struct LeaderEpoch: TypedInteger, BinaryCodable {
    @usableFromInline package let rawValue: Int32

    @inlinable package init(_ rawValue: Int32) { self.rawValue = rawValue }

    package static var none: LeaderEpoch { -1 }
}

/// Which registration of a node is meant; each one gets a higher number.
@usableFromInline
package struct BrokerEpoch: TypedInteger, BinaryCodable {
    @usableFromInline package let rawValue: Int64

    @inlinable package init(_ rawValue: Int64) { self.rawValue = rawValue }
}

/// A version of a group's membership: a generation, or a group, assignment or member epoch.
@usableFromInline
package struct GroupEpoch: TypedInteger, BinaryCodable {
    @usableFromInline package let rawValue: Int32

    @inlinable package init(_ rawValue: Int32) { self.rawValue = rawValue }
}

/// How often a share group's state in a partition has been started anew, as by a reset.
@usableFromInline
package struct ShareStateEpoch: TypedInteger, BinaryCodable {
    @usableFromInline package let rawValue: Int64

    @inlinable package init(_ rawValue: Int64) { self.rawValue = rawValue }
}

/// A node's `node.id`, which Kafka's protocol calls a broker id.
@usableFromInline
package struct NodeID: TypedInteger, BinaryCodable {
    @usableFromInline package let rawValue: Int32

    @inlinable package init(_ rawValue: Int32) { self.rawValue = rawValue }

    package static var none: NodeID { -1 }
}

/// A partition by the name of its topic.
package struct TopicPartition: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let topic: String
    package let partition: Int32

    package init(topic: String, partition: Int32) {
        self.topic = topic
        self.partition = partition
    }

    package static func < (left: TopicPartition, right: TopicPartition) -> Bool {
        (left.topic, left.partition) < (right.topic, right.partition)
    }
    package var description: String { "\(topic)-\(partition)" }
}
