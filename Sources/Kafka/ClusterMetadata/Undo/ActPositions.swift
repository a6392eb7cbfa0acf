import Bytes
import KafkaProtocol
import KafkaWire
import Platform

/// The state of the groups' positions in the records that an act hides; from feature level 5 on.
///
///     saved ── a coordinator is unresponsive ──► partlySaved
///     saved, partlySaved ── undo ──► rewinding, or leftAlone
///
/// Of the acts that are undone together, the oldest has the undo's state.
package enum ActPositions: Sendable, Equatable, BinaryCodable {
    case saved
    /// Also for an act from before feature level 5.
    case partlySaved
    case leftAlone
    /// The offsets that return, by partition; the partitions forget them as they reveal them.
    case rewinding([Range<Offset>])

    package var isDecided: Bool { self != .saved && self != .partlySaved }

    package static let layout = Layout<Self>(cases: [
        Case(1, .saved), Case(2, .partlySaved), Case(3, .leftAlone),
        Case(4, Self.rewinding, as: rangesLayout) {
            if case .rewinding(let ranges) = $0 { ranges } else { nil }
        },
    ])

    package static let rangesLayout = Layout<[Range<Offset>]>.list(range)

    private static let range = Layout<(Offset, Offset)>.pair(.standard, .standard).map(
        { (first: Offset, end: Offset) in first >= 0 && first <= end ? first..<end : nil },
        encoding: { (offsets: Range<Offset>) in (offsets.lowerBound, offsets.upperBound) },
        else: { first, _ in .invalidLength(first.rawValue) }
    )
}

/// What an operator has chosen for an undo; any choice needs ``FeatureLevel/level5``.
package struct UndoChoices: Sendable, Equatable, BinaryCodable {
    /// The topic that has the name now, and is deleted as the undo begins.
    package var replaced: KafkaUUID?
    package var keepsPositions: Bool

    package init(replaced: KafkaUUID? = nil, keepsPositions: Bool = false) {
        (self.replaced, self.keepsPositions) = (replaced, keepsPositions)
    }

    package static let layout = Layout(Self.init, \.replaced, \.keepsPositions)
}
