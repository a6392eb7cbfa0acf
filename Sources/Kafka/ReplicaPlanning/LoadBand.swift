/// The range around the mean within which the nodes count as balanced, by bytes or by traffic.
struct LoadBand: Sendable {
    enum Measure { case bytes, traffic }

    /// A node that deviates more than this from the mean is worth moves.
    static let limit = 0.2
    /// Moves then go on to this deviation, so that a little growth does not start them again.
    static let goal = 0.1

    let measure: Measure
    let mean: Double
    /// The amount that is a deviation of 1: the mean, unless that is too small to matter.
    let scale: Double

    /// A difference of `tolerance` bytes, stored or per minute, is always within the limit.
    init(_ measure: Measure, of loads: [ReplicaPlacement.Load], tolerance: Int64) {
        self.measure = measure
        let total = loads.reduce(0.0) { $0 + Double(measure == .bytes ? $1.bytes : $1.traffic) }
        mean = total / Double(max(1, loads.count))
        scale = max(mean, Double(tolerance) / (measure == .bytes ? 1 : 60) / Self.limit, 1)
    }

    func deviation(of load: ReplicaPlacement.Load) -> Double {
        (Double(measure == .bytes ? load.bytes : load.traffic) - mean) / scale
    }

    /// The deviations of the least and the most loaded of these nodes.
    func range(
        on nodes: [Int],
        of loads: [ReplicaPlacement.Load]
    ) -> (lowest: Double, highest: Double) {
        nodes.reduce((.infinity, -.infinity)) { range, node in
            let own = deviation(of: loads[node])
            return (min(range.lowest, own), max(range.highest, own))
        }
    }

    /// What a replica, or for traffic the leadership, adds to a node's deviation.
    func weight(of partition: ReplicaLayout.Partition) -> Double {
        Double(measure == .bytes ? partition.bytes : partition.traffic) / scale
    }

    /// Grows faster than the load above the limit, so that evening out two overloaded nodes is a gain.
    func excess(of load: ReplicaPlacement.Load) -> Double {
        let over = max(0, deviation(of: load) - Self.limit)
        return over + over * over
    }

    func deficit(of load: ReplicaPlacement.Load) -> Double {
        max(0, -deviation(of: load) - Self.limit)
    }
}

/// Both bands of the nodes that are up; moves among those nodes do not change them.
struct LoadBands {
    let bytes: LoadBand
    let traffic: LoadBand

    init(_ layout: PlannedLayout, tolerance: Int64) {
        let loads = layout.targets.map { layout.placement.loads[$0] }
        bytes = LoadBand(.bytes, of: loads, tolerance: tolerance)
        traffic = LoadBand(.traffic, of: loads, tolerance: tolerance)
    }

    func excess(of load: ReplicaPlacement.Load) -> Double {
        bytes.excess(of: load) + traffic.excess(of: load)
    }

    func deficit(of load: ReplicaPlacement.Load) -> Double {
        bytes.deficit(of: load) + traffic.deficit(of: load)
    }
}
