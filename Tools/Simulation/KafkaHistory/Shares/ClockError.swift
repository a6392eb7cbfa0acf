/// The most milliseconds by which a wall clock has been ahead of the true time, and behind it.
package struct ClockError: Sendable, Equatable {
    package private(set) var ahead: Int64 = 0
    package private(set) var behind: Int64 = 0

    package init() {}

    /// The most by which a wait is shortened if one such clock begins it and another ends it.
    var spread: Int64 { ahead + behind }

    package mutating func note(offset: Int64) {
        guard offset != 0 else { return }
        // A clock that drifts is rounded differently at each reading.
        (ahead, behind) = (max(ahead, offset + 1), max(behind, 1 - offset))
    }

    package mutating func include(_ other: ClockError) {
        (ahead, behind) = (max(ahead, other.ahead), max(behind, other.behind))
    }
}
