import Platform

/// The records that one partition may have lost through `write.caching`.
package struct CachedWrites: Sendable, Equatable {
    /// The possible losses that a partition has recorded.
    package struct Losses: Sendable, Hashable {
        package let count: Int
        /// When the last loss was recorded, in milliseconds since 1970.
        package let time: Int64
        /// The offsets that the log skips for the last loss; they include those of all records lost
        /// then.
        package let offsets: Range<Int64>

        package init(count: Int, time: Int64, offsets: Range<Int64>) {
            self.count = count
            self.time = time
            self.offsets = offsets
        }

        var place: String {
            "from offset \(offsets.lowerBound) (recorded \(UTCText.iso8601(milliseconds: time)))"
        }
    }

    package enum State: Sendable, Equatable {
        /// No leader has reported.
        case unknown
        case intact
        case mayHaveLost(Losses)
    }

    /// How long the health report warns of a loss.
    package static let warningMilliseconds: Milliseconds = 86_400_000

    package let topic: String
    package let partition: Int32
    /// A mirror does not cache until it is promoted.
    package let isMirror: Bool
    package let state: State

    package init(topic: String, partition: Int32, isMirror: Bool, state: State) {
        self.topic = topic
        self.partition = partition
        self.isMirror = isMirror
        self.state = state
    }

    package var losses: Losses? {
        guard case .mayHaveLost(let losses) = state else { return nil }
        return losses
    }

    var json: JSONValue {
        .object([
            "topic": .string(topic), "partition": .integer(partition), "mirror": .bool(isMirror),
            "losses": .optional(state == .unknown ? nil : Int64(losses?.count ?? 0)),
            "time_ms": .optional(losses?.time),
            "first_offset": .optional(losses?.offsets.lowerBound),
            "next_offset": .optional(losses?.offsets.upperBound),
        ])
    }
}
