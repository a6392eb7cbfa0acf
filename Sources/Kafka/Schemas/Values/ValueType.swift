/// The type of a schema's values as a finite tree, the same for all formats.
///
/// Any value may be null, except the root and the key of a map.
package struct ValueType: Sendable, Equatable {
    /// The primitive types of Iceberg v2 that readers agree on.
    package enum Leaf: Sendable, Hashable {
        case boolean, int, long, float, double
        /// `precision` is from 1 to 38, and `scale` from 0 to `precision`.
        case decimal(precision: Int, scale: Int)
        /// Days since 1970-01-01, in the years 1 to 9999.
        case date
        /// Microseconds since midnight.
        case time
        /// Microseconds since 1970-01-01 on a local clock, in the years 1 to 9999.
        case timestamp
        /// Microseconds since 1970-01-01 UTC, in the years 1 to 9999.
        case timestamptz
        /// Valid UTF-8.
        case string
        /// JSON text in valid UTF-8, for what has no finite or fixed type.
        case json
        case binary
    }

    package indirect enum Shape: Sendable, Equatable {
        case leaf(Leaf)
        /// Only the root may have no field.
        case record([ValueField])
        case list(ValueType)
        /// The key is a leaf.
        case map(key: ValueType, value: ValueType)
    }

    /// The position in a preorder walk of the tree, by which a `ValueSink` knows this node.
    ///
    /// The root is 0, and the ids of a tree have no gaps.
    package let id: Int
    package let shape: Shape

    package init(id: Int, shape: Shape) { (self.id, self.shape) = (id, shape) }

    /// The names of the fields that lead to a node within this one.
    func path(to node: Int) -> [String] {
        switch shape {
        case .leaf: []
        case .list(let inner), .map(_, let inner): inner.path(to: node)
        case .record(let fields):
            fields.last { $0.type.id <= node }.map { [$0.name] + $0.type.path(to: node) } ?? []
        }
    }
}

/// A field of a record.
package struct ValueField: Sendable, Equatable {
    /// As in the schema: a JSON property's name may be any text, also an empty one.
    ///
    /// The names of one record differ, but perhaps only in case.
    package let name: String
    /// An Avro field's earlier names.
    package let aliases: [String]
    /// A Protobuf field's number.
    package let number: UInt32?
    package let type: ValueType

    package init(name: String, aliases: [String] = [], number: UInt32? = nil, type: ValueType) {
        (self.name, self.aliases, self.number, self.type) = (name, aliases, number, type)
    }
}

/// The bounds on a `ValueType`.
///
/// What is nested deeper becomes JSON text. So does a record's field that needs too many leaves,
/// and the fields for which no leaf remains are left out, which makes a reading partial.
package struct ValueTypeLimits: Sendable {
    package var leaves: Int
    /// The records, lists and maps around a leaf, with the root.
    package var depth: Int

    package init(leaves: Int = 1000, depth: Int = 16) {
        (self.leaves, self.depth) = (leaves, depth)
    }
}
