/// The index of an entry in the log; the first entry has index 1.
@frozen
public struct LogIndex: Hashable, Comparable, Sendable, CustomStringConvertible {
    public var rawValue: UInt64

    /// The index before the first entry.
    public static let zero = LogIndex(0)

    /// An index that no entry reaches, used as the commit index of an empty quorum.
    public static let max = LogIndex(.max)

    /// The limit for indexes from outside, low enough that additions cannot overflow.
    static let limit = LogIndex(1 << 62)

    @inlinable
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    @inlinable
    public static func < (left: LogIndex, right: LogIndex) -> Bool {
        left.rawValue < right.rawValue
    }

    @inlinable
    public static func + (left: LogIndex, right: Int) -> LogIndex {
        precondition(right >= 0, "\(left) + \(right)")
        return LogIndex(left.rawValue + UInt64(truncatingIfNeeded: right))
    }

    @inlinable
    public static func - (left: LogIndex, right: Int) -> LogIndex {
        precondition(right >= 0, "\(left) - \(right)")
        return LogIndex(left.rawValue - UInt64(truncatingIfNeeded: right))
    }

    /// Returns the number of entries from this index up to, but not including, `other`.
    @inlinable
    public func distance(to other: LogIndex) -> Int {
        Int(truncatingIfNeeded: other.rawValue &- rawValue)
    }

    public var description: String { "\(rawValue)" }
}

/// A Raft term, which has at most one leader (Raft thesis, 3.3); the first term is 1.
@frozen
public struct Term: Hashable, Comparable, Sendable, CustomStringConvertible {
    public var rawValue: UInt64

    public static let zero = Term(0)

    /// The limit for terms from outside.
    ///
    /// A term is often reported as a 32-bit leader epoch. One election per second does not reach
    /// the limit in 60 years.
    static let limit = Term(1 << 31 - 1 << 20)

    /// The maximum number of terms by which another replica may be ahead.
    ///
    /// A replica that followed a peer up to `limit` could never have a leader again.
    static let greatestLead: UInt64 = 1 << 20

    @inlinable
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    @inlinable
    public static func < (left: Term, right: Term) -> Bool { left.rawValue < right.rawValue }

    /// The next term, in which a candidate campaigns.
    @inlinable
    public var next: Term { Term(rawValue + 1) }

    public var description: String { "\(rawValue)" }
}

/// The id of a replica within its group, which is never reused and never 0.
@frozen
public struct ReplicaID: Hashable, Comparable, Sendable, CustomStringConvertible {
    public var rawValue: UInt64

    @inlinable
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }

    @inlinable
    public static func < (left: ReplicaID, right: ReplicaID) -> Bool {
        left.rawValue < right.rawValue
    }

    public var description: String { "\(rawValue)" }
}
