/// The term and index of an entry, or of the end of a log.
///
/// Positions are ordered as elections compare logs (thesis, 3.6.1): by term, then by index.
public struct LogPosition: Hashable, Comparable, Sendable {
    public var term: Term
    public var index: LogIndex

    /// The position before every entry.
    public static let zero = LogPosition(term: .zero, index: .zero)

    public init(term: Term, index: LogIndex) {
        self.term = term
        self.index = index
    }

    public static func < (a: LogPosition, b: LogPosition) -> Bool {
        (a.term, a.index) < (b.term, b.index)
    }
}
