import ClusterSimulation
import Platform

/// Counts the swarm runs in which each two features were both used.
struct FeaturePairs {
    private var pairs: [(features: [SwarmFeature], runs: Int)] = SwarmFeature.allCases.enumerated()
        .flatMap { index, first in SwarmFeature.allCases[(index + 1)...].map { ([first, $0], 0) } }

    /// Adds a run, by the names of the coverage marks that it reached.
    mutating func add(_ marks: Set<String>) {
        for (index, pair) in pairs.enumerated()
        where pair.features.allSatisfy({ marks.contains($0.mark.rawValue) }) {
            pairs[index].runs += 1
        }
    }

    var text: String {
        let rarest = pairs.sorted { $0.runs < $1.runs }.prefix(3).map {
            "\($0.features.map(\.rawValue).joined(separator: " and ")) in \($0.runs) runs"
        }
        return "the rarest of \(pairs.count) pairs of features: " + rarest.joined(separator: ", ")
    }
}
