import Bytes

/// Identifies an object that holds records, or a part of a recovery point; never used twice.
///
///     incarnation u32, writer u64, sequence u64
package struct ObjectName: Sendable, Hashable, Comparable, BinaryCodable {
    package static let prefix = "data/"

    /// Counts the clusters that have owned the prefix; each restore begins the next.
    package let incarnation: UInt32
    /// Drawn at each start of a node.
    package let writer: UInt64
    package let sequence: UInt64

    package init(incarnation: UInt32, writer: UInt64, sequence: UInt64) {
        self.incarnation = incarnation
        self.writer = writer
        self.sequence = sequence
    }

    /// `nil` for a key that no node has written.
    package init?(key: String) {
        let fields = key.dropFirst(Self.prefix.count).split(separator: "/")
        guard fields.count == 3, let incarnation = UInt32(fields[0]),
            let writer = UInt64(fields[1], radix: 16), let sequence = UInt64(fields[2])
        else { return nil }
        self.init(incarnation: incarnation, writer: writer, sequence: sequence)
        guard self.key == key else { return nil }
    }

    package var key: String {
        "\(Self.prefix)\(incarnation)/\(String(writer, radix: 16))/\(sequence)"
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.incarnation, left.writer, left.sequence)
            < (right.incarnation, right.writer, right.sequence)
    }

    package static let layout = Layout(
        Self.init(incarnation:writer:sequence:),
        \.incarnation,
        \.writer,
        \.sequence
    )
}
