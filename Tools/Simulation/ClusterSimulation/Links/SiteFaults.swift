import Platform
import Simulator

/// Faults of the network between the two clusters of a run with a link.
final class SiteFaults {
    private static let kinds: ClusterFaults = [
        .clogs, .slowLinks, .losses, .resets, .partitions, .oneWay,
    ]

    private let source: ClusterWorld
    private let target: ClusterWorld
    private var generator: ClusterGenerator
    /// Counts the fault periods; events that an earlier period has scheduled are skipped.
    private var period = 0
    private(set) var made: [ClusterFaults] = []

    init(between source: ClusterWorld, and target: ClusterWorld) {
        self.source = source
        self.target = target
        generator = source.simulation.makeGenerator()
    }

    private var network: SimulatedNetwork { source.simulation.network }

    private var pairs: [(from: String, to: String)] {
        source.nodes.flatMap { from in target.nodes.map { (from.host, $0.host) } }
    }

    func begin() {
        let kinds = source.faults.intersection(Self.kinds).list
        guard !kinds.isEmpty else { return }
        after(upTo: 3_000) { [self] in
            make(kinds[generator.below(kinds.count)])
            begin()
        }
    }

    /// Until ``heal()``.
    func separate() {
        period += 1
        source.narrate("the clusters do not reach each other")
        for (from, to) in pairs { network.partition(from, to) }
    }

    func heal() {
        period += 1
        for (from, to) in pairs {
            repair(from, to)
            repair(to, from)
        }
    }

    private func after(upTo milliseconds: Int, _ body: @escaping () -> Void) {
        let planned = period
        source.simulation.after(.milliseconds(Int64(generator.below(milliseconds)))) { [self] in
            if period == planned { body() }
        }
    }

    /// The fault affects all routes in one direction, or some of them.
    private func make(_ fault: ClusterFaults) {
        let (isAll, isBack) = (generator.chance(1, in: 2), generator.chance(1, in: 3))
        let routes = pairs.filter { _ in isAll || generator.chance(1, in: 3) }
            .map { isBack ? (from: $0.to, to: $0.from) : $0 }
        made.append(fault)
        source.narrate(
            "\(fault.text): \(routes.map { "\($0.from)>\($0.to)" }.joined(separator: " "))"
        )
        for (from, to) in routes {
            switch fault {
            case .clogs: network.clog(from: from, to: to, by: .milliseconds(200))
            case .slowLinks: network.limit(bytesPerSecond: 8 << 10, from: from, to: to)
            case .losses: network.lose(oneOf: 5, from: from, to: to)
            case .resets: network.reset(from, to)
            case .oneWay: network.cutOff(from: from, to: to)
            default: network.partition(from, to)
            }
        }
        after(upTo: 4_000) { [self] in for (from, to) in routes { repair(from, to) } }
    }

    private func repair(_ from: String, _ to: String) {
        network.heal(from, to)
        network.clog(from: from, to: to, by: 0)
        network.lose(oneOf: nil, from: from, to: to)
        network.limit(bytesPerSecond: nil, from: from, to: to)
    }
}
