import Bytes

/// Names a recovery point, as `<incarnation>-<number>`; a later point has a larger one.
///
///     incarnation u32, number u64
package struct RecoveryPointID: Sendable, Hashable, Comparable, LosslessStringConvertible,
    BinaryCodable
{
    package static let prefix = "points/"
    private static let hidingSuffix = ".restored"

    package let incarnation: UInt32
    /// Counts an incarnation's points from 1.
    package let number: UInt64
    /// Whether the root has a key that release 0.2.0 ignores; this is not part of the identity.
    ///
    /// A cluster of that release takes no more points once it sees one of a later incarnation.
    var isHidden = false

    package init(incarnation: UInt32, number: UInt64) {
        self.incarnation = incarnation
        self.number = number
    }

    package init?(_ text: String) {
        let fields = text.split(separator: "-")
        guard fields.count == 2, let incarnation = UInt32(fields[0]),
            let number = UInt64(fields[1]), number < 1 << 62
        else { return nil }
        self.init(incarnation: incarnation, number: number)
        guard description == text else { return nil }
    }

    /// `nil` for a key that no node has written.
    package init?(key: String) {
        guard key.hasPrefix(Self.prefix) else { return nil }
        let suffix = key.hasSuffix(Self.hidingSuffix) ? Self.hidingSuffix.count : 0
        self.init(String(key.dropFirst(Self.prefix.count).dropLast(suffix)))
        isHidden = suffix > 0
    }

    package var description: String { "\(incarnation)-\(number)" }

    package var key: String { Self.prefix + description + (isHidden ? Self.hidingSuffix : "") }

    package static func == (left: Self, right: Self) -> Bool {
        (left.incarnation, left.number) == (right.incarnation, right.number)
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(incarnation)
        hasher.combine(number)
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.incarnation, left.number) < (right.incarnation, right.number)
    }

    package static let layout = Layout(Self.init(incarnation:number:), \.incarnation, \.number)
}
