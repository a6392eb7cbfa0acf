import Platform

/// The schedule of a run's busy episodes with faults, and of its calm periods.
///
/// A short run is one episode. A long run resembles a real cluster's days: episodes alternate with
/// periods without new faults, in which clients do little. In runs of an hour or more, some calm
/// periods are as long as nights. An episode's faults may last into the calm; the cluster recovers
/// by itself.
struct Course {
    /// Runs of at most this many seconds are a single episode.
    static let longestEpisode: Int64 = 120
    /// Runs of at least this many seconds have nights.
    static let longestDay: Int64 = 3_600
    private static let episode = 3_000...10_000
    private static let calm = 20_000...130_000
    private static let night = 1_200_000...4_800_000

    /// The virtual times of the episodes, in ascending order.
    private let episodes: [Range<Int64>]
    private let end: Int64

    init(seconds: Int64, from start: Int64, _ generator: inout ClusterGenerator) {
        end = start + .seconds(seconds)
        guard seconds > Self.longestEpisode else {
            episodes = [start..<end]
            return
        }
        var drawn: [Range<Int64>] = []
        var time = start
        while time < end {
            let episode = time..<min(end, time + Self.draw(Self.episode, &generator))
            drawn.append(episode)
            let isNight = seconds >= Self.longestDay && generator.chance(1, in: 4)
            time = episode.upperBound + Self.draw(isNight ? Self.night : Self.calm, &generator)
        }
        episodes = drawn
    }

    private static func draw(
        _ milliseconds: ClosedRange<Int>,
        _ generator: inout ClusterGenerator
    ) -> Int64 {
        .milliseconds(Int64(milliseconds.lowerBound + generator.below(milliseconds.count)))
    }

    /// The number of episodes.
    var episodeCount: Int { episodes.count }

    /// The remaining time of the calm period; `nil` during an episode, and once the run is over.
    func calm(at now: Int64) -> Int64? {
        guard now < end, let next = episodes.first(where: { now < $0.upperBound }) else {
            return now < end ? end - now : nil
        }
        return now < next.lowerBound ? next.lowerBound - now : nil
    }

    /// The delay until `fault` more nanoseconds of episodes have passed; `nil` if fewer remain.
    func delay(of fault: Int64, at now: Int64) -> Int64? {
        var left = fault
        for episode in episodes where now < episode.upperBound {
            let from = max(now, episode.lowerBound)
            if from + left < episode.upperBound { return from + left - now }
            left -= episode.upperBound - from
        }
        return nil
    }
}
