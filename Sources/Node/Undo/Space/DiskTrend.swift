import Partitions
import Platform

/// Estimates when a volume will be full, from measurements at regular intervals.
///
/// Retention frees space in steps, so only the lowest free space of each period counts. The
/// forecast has the latest rate. A warning needs the slowest of three, so that a burst raises none.
struct DiskTrend {
    enum Forecast: Equatable {
        /// There are too few measurements, or the growth is not steady.
        case unknown
        case notGrowing
        case full(inSeconds: Int)
    }

    enum Level: Comparable {
        case normal, fillingUp, almostFull
    }

    static let intervalSeconds = 10
    private static let periods = 4

    private let samplesPerPeriod: Int
    /// The free bytes, oldest first.
    private var samples: [Int] = []
    private(set) var space = DiskSpace.unknown
    private(set) var level = Level.normal

    /// A period includes a retention check, unless those are more than an hour apart.
    init(retentionNanoseconds: Nanoseconds) {
        let seconds = min(max(Int(retentionNanoseconds.wholeSeconds), 300), 3600)
        samplesPerPeriod = seconds / Self.intervalSeconds + 1
    }

    mutating func add(_ measured: DiskSpace) {
        // The size of a pooled volume varies slightly without being resized.
        if abs(measured.total - space.total) > space.total / 100 { samples = [] }
        space = measured
        guard measured.total > 0 else { return level = .normal }
        if samples.count == Self.periods * samplesPerPeriod { samples.removeFirst() }
        samples.append(measured.free)
        level = nextLevel
    }

    var percentFree: Double { 100 * Double(space.free) / Double(space.total) }

    /// A level ends later than it begins, so that it does not flap.
    private var nextLevel: Level {
        if percentFree < (level == .almostFull ? 11 : 10) { return .almostFull }
        let (percent, hours) = level == .normal ? (40.0, 6) : (44.0, 8)
        guard percentFree < percent, case .full(let seconds) = forecast(bySlowestRate: true) else {
            return .normal
        }
        return seconds < hours * 3600 ? .fillingUp : .normal
    }

    var forecast: Forecast { forecast(bySlowestRate: false) }

    private func forecast(bySlowestRate: Bool) -> Forecast {
        // Newest first.
        let lows = stride(from: samples.count, through: samplesPerPeriod, by: -samplesPerPeriod)
            .compactMap { samples[($0 - samplesPerPeriod)..<$0].min() }
        let falls = zip(lows.dropFirst(), lows).map { $0 - $1 }
        guard let latest = falls.first, let least = falls.min() else { return .unknown }
        guard latest > 0 else { return .notGrowing }
        guard lows.count == Self.periods, least > 0 else { return .unknown }
        let period = Double(samplesPerPeriod * Self.intervalSeconds)
        let fall = Double(bySlowestRate ? least : latest)
        return .full(inSeconds: Int(min(Double(lows[0]) / fall * period, 1e15)))
    }
}
