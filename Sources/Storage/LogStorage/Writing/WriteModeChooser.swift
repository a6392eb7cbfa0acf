import Platform

/// Finds the fastest ``SegmentWriteMode`` from the times of a node's direct writes.
///
/// A cycle begins with four trials, two for each way to append, and uses the faster way for the
/// other 94 %. All partitions switch together, because concurrent writes slow each other down.
struct WriteModeChooser {
    /// Exponentially weighted sums, in which older writes count less.
    private struct Cost {
        var bytes = 0.0
        var nanoseconds = 0.0

        var perByte: Double? { bytes > 0 ? nanoseconds / bytes : nil }

        mutating func add(bytes: Int, nanoseconds: Nanoseconds, keeping share: Double) {
            self.bytes = self.bytes * share + Double(bytes)
            self.nanoseconds = self.nanoseconds * share + Double(nanoseconds.rawValue)
        }
    }

    private static let trials: [SegmentWriteMode] = [
        .unbuffered, .buffered, .buffered, .unbuffered,
    ]
    /// The length of a cycle, in trials.
    private static let cycleLength = 64
    /// Reuse is measured again after this many cycles.
    private static let reuseCycles = 16
    /// The page cache takes memory and processor time, so it must be clearly faster.
    private static let bufferedHandicap = 1.05
    /// Reuse also saves freeing the file, which the time of a write does not show.
    private static let reuseAllowance = 1.25

    private let trialWrites: Int
    private var appends = 0
    private var unbuffered = Cost()
    private var buffered = Cost()
    private var reuse = Cost()

    init(trialWrites: Int) { self.trialWrites = trialWrites }

    private var trial: SegmentWriteMode? {
        let index = appends / trialWrites % Self.cycleLength
        return index < Self.trials.count ? Self.trials[index] : nil
    }

    var appendMode: SegmentWriteMode {
        if let trial { return trial }
        guard let with = buffered.perByte, let without = unbuffered.perByte else {
            return .unbuffered
        }
        return with * Self.bufferedHandicap < without ? .buffered : .unbuffered
    }

    var reusesFiles: Bool {
        guard let reused = reuse.perByte,
            let appended = [buffered.perByte, unbuffered.perByte].compactMap({ $0 }).min()
        else { return true }
        return reused <= appended * Self.reuseAllowance
    }

    mutating func record(_ mode: SegmentWriteMode, bytes: Int, nanoseconds: Nanoseconds) {
        let share = 1 - 1 / Double(8 * trialWrites)
        switch mode {
        case .reuse: return reuse.add(bytes: bytes, nanoseconds: nanoseconds, keeping: share)
        // Only trials count, so that both ways are measured under the same load.
        case _ where mode != trial: break
        case .buffered: buffered.add(bytes: bytes, nanoseconds: nanoseconds, keeping: share)
        case .unbuffered: unbuffered.add(bytes: bytes, nanoseconds: nanoseconds, keeping: share)
        }
        appends += 1
        if appends % (trialWrites * Self.cycleLength * Self.reuseCycles) == 0 { reuse = Cost() }
    }
}
