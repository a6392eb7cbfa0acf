import ClusterMetadata
import Platform

/// A reading of both clocks, in milliseconds: due times outlive a leader, and locks do not.
struct ClockReading {
    /// The majority's clock, or the trusted time while that has jumped.
    var clusterTime: ClusterTime
    var monotonic: Uptime
}

/// Computes when a share group's records are due.
struct WaitRules {
    struct Wait {
        let due: ClusterTime
        /// An earlier due time that is to be committed, as a wrong clock or timestamp has made the
        /// wait longer than its maximum.
        var corrected: ClusterTime?
    }

    /// Clocks that differ by less than this, and a quarter of the maximum, cause no correction.
    private static let longestTolerance: Milliseconds = 1_000

    private let delay: Milliseconds
    private let backoff: Milliseconds
    private let maxBackoff: Milliseconds
    /// From feature level 4 on.
    private let corrects: Bool

    init(_ configuration: ShareGroupConfiguration, corrects: Bool) {
        delay = configuration.deliveryDelayMs
        backoff = configuration.retryBackoffMs
        maxBackoff = configuration.retryBackoffMaxMs
        self.corrects = corrects
    }

    /// 0 without a back-off.
    func endOfBackoff(after deliveries: Int16, now: ClusterTime) -> ClusterTime {
        guard backoff > 0 else { return 0 }
        let doublings = min(Int(deliveries) - 1, backoff.rawValue.leadingZeroBitCount - 2)
        // The clock's reading is rounded down.
        return now + 1 + min(backoff << doublings, maxBackoff)
    }

    /// `committed` is 0, the end of a back-off, or a correction; either replaces the delay.
    func wait(
        deliveries: Int16,
        committed: ClusterTime,
        timestamp: Int64 = 0,
        header: ClusterTime = 0,
        now: ClusterTime
    ) -> Wait {
        let isDelayed = deliveries == 0 && committed == 0 && delay > 0
        let bounded =
            isDelayed ? ClusterTime(min(timestamp, .max - delay.rawValue)) + delay : committed
        let limit = deliveries == 0 ? delay : maxBackoff
        let latest = now + 1 + limit
        guard corrects, bounded > max(header, latest + min(limit / 4, Self.longestTolerance)) else {
            return Wait(due: max(bounded, header))
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .waitNotCorrected { return Wait(due: max(bounded, header)) }
        #endif
        // The end of a back-off is checked again without its header.
        guard deliveries == 0 || header <= latest else { return Wait(due: header) }
        return Wait(due: bounded, corrected: max(header, latest))
    }
}

extension ShareGroupConfiguration {
    /// Whether a record can wait for a time or for its key.
    var hasWaits: Bool {
        deliveryDelayMs > 0 || deliveryTimeHeader != nil || retryBackoffMs > 0 || ordersByKey
    }
}
