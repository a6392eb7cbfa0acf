import Iceberg
import Platform

/// The limits and intervals of a node's tables; only tests change them.
package struct TableOptions: Sendable {
    package var upkeep = Upkeep()
    /// Between two searches of a table's folder for files that are no longer needed.
    package var sweepInterval = Nanoseconds.seconds(600)
    /// How long a table keeps all its files after a rollback, which may have been a mistake.
    package var rollbackGraceMilliseconds: Milliseconds = 86_400_000

    package init() {}

    /// Before a new writer's first search, and after a search has failed.
    var shortSweepInterval: Nanoseconds { sweepInterval / 10 }
}

/// Why a table cannot advance now, as a clause for the health.
package struct TableFailure: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
