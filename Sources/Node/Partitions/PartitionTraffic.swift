import Platform
import Synchronization

/// The records and bytes that clients have produced and fetched, counted in stored batches.
package struct Traffic: Sendable, Equatable {
    package var recordsIn: Int64 = 0
    package var bytesIn: Int64 = 0
    /// Counted in offsets, so it includes transaction markers and records that compaction removed.
    package var recordsOut: Int64 = 0
    package var bytesOut: Int64 = 0

    package init(
        recordsIn: Int64 = 0,
        bytesIn: Int64 = 0,
        recordsOut: Int64 = 0,
        bytesOut: Int64 = 0
    ) {
        self.recordsIn = recordsIn
        self.bytesIn = bytesIn
        self.recordsOut = recordsOut
        self.bytesOut = bytesOut
    }

    package static func + (left: Traffic, right: Traffic) -> Traffic {
        Traffic(
            recordsIn: left.recordsIn &+ right.recordsIn,
            bytesIn: left.bytesIn &+ right.bytesIn,
            recordsOut: left.recordsOut &+ right.recordsOut,
            bytesOut: left.bytesOut &+ right.bytesOut
        )
    }

    /// The growth since an earlier reading of the same replica, which may have restarted from zero.
    package func since(_ earlier: Traffic) -> Traffic {
        guard recordsIn >= earlier.recordsIn, bytesIn >= earlier.bytesIn,
            recordsOut >= earlier.recordsOut, bytesOut >= earlier.bytesOut
        else { return self }
        return Traffic(
            recordsIn: recordsIn - earlier.recordsIn,
            bytesIn: bytesIn - earlier.bytesIn,
            recordsOut: recordsOut - earlier.recordsOut,
            bytesOut: bytesOut - earlier.bytesOut
        )
    }
}

/// Counts the ``Traffic`` of one replica since it started.
///
/// Produces are counted on the partition's loop. A fetch may read a partition several times and drop
/// what it read, so it is counted when its response is final, on the connection's loop.
package final class PartitionTraffic: @unchecked Sendable {
    // Unchecked: only the partition's loop uses the plain counters; the others are atomic.
    private var recordsIn: Int64 = 0
    private var bytesIn: Int64 = 0
    /// The node-wide counter of produced records; set before the replica serves.
    var nodeRecords: Counter?
    private let recordsOut = Atomic<Int64>(0)
    private let bytesOut = Atomic<Int64>(0)

    /// The current totals; read them on the partition's loop.
    package var current: Traffic {
        Traffic(
            recordsIn: recordsIn,
            bytesIn: bytesIn,
            recordsOut: recordsOut.load(ordering: .relaxed),
            bytesOut: bytesOut.load(ordering: .relaxed)
        )
    }

    /// Counts a produced batch; call it on the partition's loop.
    package func produced(records: Int32, bytes: Int) {
        nodeRecords?.increment(by: max(0, Int(records)))
        recordsIn &+= Int64(records)
        bytesIn &+= Int64(bytes)
    }

    package func fetched(records: Int64, bytes: Int) {
        recordsOut.wrappingAdd(records, ordering: .relaxed)
        bytesOut.wrappingAdd(Int64(bytes), ordering: .relaxed)
    }
}
