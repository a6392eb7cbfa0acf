import Bytes
import KafkaProtocol

/// The records that one fetch has acquired in one partition.
package struct Delivery: Sendable {
    package struct Acquired: Sendable, Equatable {
        package var offsets: Range<Offset>
        /// The delivery count, including this delivery.
        package let deliveries: Int16
    }

    /// Batches, which may also hold records that were not acquired.
    package var batches = ByteRope()
    package var acquired: [Acquired] = []
    package var recordCount = 0

    package init() {}
}

/// The records and bytes that a fetch may still acquire.
package struct DeliveryLimits: Sendable {
    private let requestedRecords: Int
    private(set) var records: Int
    private(set) var bytes: Int
    /// Otherwise the last batch is acquired to its end (`share.acquire.mode`).
    let isStrict: Bool
    /// Until the fetch has acquired anything, one batch may exceed `bytes`.
    package private(set) var isUntouched = true

    package init(records: Int, bytes: Int, isStrict: Bool) {
        requestedRecords = max(1, records)
        self.records = requestedRecords
        self.bytes = bytes
        self.isStrict = isStrict
    }

    package var isUsedUp: Bool { records <= 0 }

    mutating func take(records: Int, bytes: Int) {
        self.records -= records
        self.bytes -= bytes
        isUntouched = false
    }

    mutating func useUp() { records = 0 }

    /// How many records may be delivered together with one that may have failed before.
    ///
    /// From half the delivery limit on, each delivery is half as large as the record's last, and
    /// the last attempt is made alone, so that a record which crashes its worker causes no others
    /// to become dead letters.
    func groupSize(of record: RecordWindow.Record, limit: Int) -> Int {
        guard record.deliveries > 0 else { return .max }
        guard Int(record.deliveries) < limit - 1 else { return 1 }
        let excess = Int(record.deliveries) - max(2, (limit + 1) / 2)
        guard excess >= 0 else { return .max }
        // A new leader assumes that the earlier deliveries were as large as possible.
        let last = Int(record.lastDeliverySize)
        return max(1, (last > 0 ? last : requestedRecords >> excess) / 2)
    }
}

/// A member's acknowledgement of some records that it has acquired.
package struct Acknowledgement: Sendable, Equatable {
    /// The raw values are Kafka's.
    package enum Kind: Int8, Sendable {
        /// The member has found no record at these offsets.
        case gap = 0
        case accept = 1
        case release = 2
        case reject = 3
        case renew = 4
    }

    package var offsets: Range<Offset>
    package let kind: Kind

    package init(_ offsets: Range<Offset>, _ kind: Kind) {
        self.offsets = offsets
        self.kind = kind
    }
}

/// Why a share request failed, wholly or for one partition.
package struct ShareError: Error, Sendable, Equatable {
    package let code: ErrorCode
    package let message: String?

    package init(_ code: ErrorCode, _ message: String? = nil) {
        self.code = code
        self.message = message
    }

    package static let notAcquired = ShareError(
        .invalidRecordState,
        "a record is not acquired by this member: its lock has expired, or the partition has a new"
            + " leader; acknowledge sooner, or raise share.record.lock.duration.ms"
    )
    static let overdue = ShareError(
        .invalidRecordState,
        "a lock cannot be renewed, because retention waits no longer for its record; acknowledge"
            + " the record, or raise share.retention.extension.ms"
    )
}
