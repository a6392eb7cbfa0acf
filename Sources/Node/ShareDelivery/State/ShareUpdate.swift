import Bytes
import KafkaProtocol
import Platform

/// The outcome of some records of a share group.
///
///     first offset i64, end offset i64, outcome u8; for released: deliveries i16, due i64;
///     for archiving: deliveries i16, cause u8
package struct ShareUpdate: Sendable, Equatable {
    package enum Outcome: Sendable, Equatable {
        case accepted
        /// The offsets have no record to deliver: markers, gaps, aborted records.
        case skipped
        /// Retention, compaction or DeleteRecords removed them before they were settled.
        case expired
        /// Archived by a group without a dead-letter topic.
        case discarded
        case deadLettered
        /// To be delivered again from `due` on.
        case released(deliveries: Int16, due: ClusterTime)
        /// Never to be delivered again, and settled once the dead letters are written.
        case archiving(deliveries: Int16, ArchiveCause)

        static let undelivered = released(deliveries: 0, due: 0)

        var isSettled: Bool {
            switch self {
            case .accepted, .skipped, .expired, .discarded, .deadLettered: true
            case .released, .archiving: false
            }
        }
    }

    package var offsets: Range<Offset>
    package let outcome: Outcome

    package init(_ offsets: Range<Offset>, _ outcome: Outcome) {
        self.offsets = offsets
        self.outcome = outcome
    }

    var isArchiving: Bool { if case .archiving = outcome { true } else { false } }
}

package enum ArchiveCause: UInt8, Sendable {
    case rejected = 1
    /// The delivery limit was reached.
    case exhausted = 2
    /// Retention could wait no longer; from feature level 4 on.
    case expired = 3
}

extension ByteWriter {
    /// They must ascend and not overlap.
    mutating func write(_ updates: [ShareUpdate]) {
        write(UInt32(updates.count))
        for update in updates {
            write(update.offsets.lowerBound.rawValue)
            write(update.offsets.upperBound.rawValue)
            switch update.outcome {
            case .accepted: write(UInt8(1))
            case .skipped: write(UInt8(2))
            case .expired: write(UInt8(3))
            case .discarded: write(UInt8(4))
            case .deadLettered: write(UInt8(5))
            case .released(let deliveries, let due):
                write(UInt8(6))
                write(deliveries)
                write(due.rawValue)
            case .archiving(let deliveries, let cause):
                write(UInt8(7))
                write(deliveries)
                write(cause.rawValue)
            }
        }
    }
}

extension ByteReader {
    /// - Throws: Unless the updates ascend, without an empty one or an overlap.
    mutating func readShareUpdates() throws(MalformedBytes) -> [ShareUpdate] {
        var updates: [ShareUpdate] = []
        for _ in 0..<(try readUInt32()) {
            let (first, end) = (try readShareOffset(), try readShareOffset())
            guard first < end, first >= updates.last?.offsets.upperBound ?? 0 else {
                throw .invalidLength(first.rawValue)
            }
            updates.append(ShareUpdate(first..<end, try readOutcome()))
        }
        return updates
    }

    mutating func readShareOffset() throws(MalformedBytes) -> Offset {
        let offset = Offset(try readInt64())
        guard (0..<ShareProgress.offsetLimit).contains(offset) else {
            throw .invalidLength(offset.rawValue)
        }
        return offset
    }

    private mutating func readOutcome() throws(MalformedBytes) -> ShareUpdate.Outcome {
        let kind = try read(UInt8.self)
        switch kind {
        case 1: return .accepted
        case 2: return .skipped
        case 3: return .expired
        case 4: return .discarded
        case 5: return .deadLettered
        case 6: return .released(deliveries: try readDeliveries(), due: ClusterTime(try read()))
        case 7:
            let (deliveries, code) = (try readDeliveries(), try read(UInt8.self))
            guard let cause = ArchiveCause(rawValue: code) else {
                throw .unsupportedVersion(Int16(code))
            }
            return .archiving(deliveries: deliveries, cause)
        default: throw .unsupportedVersion(Int16(kind))
        }
    }

    private mutating func readDeliveries() throws(MalformedBytes) -> Int16 {
        let deliveries = try readInt16()
        guard deliveries >= 0 else { throw .invalidLength(Int64(deliveries)) }
        return deliveries
    }
}
