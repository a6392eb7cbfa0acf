import KafkaProtocol
import Platform
import ReplicaPlanning

extension ReplicaLayout {
    /// A layout with heavy-tailed sizes and rates, for which a plan within 1.2 times the mean exists.
    ///
    /// It deals the partitions out until such a layout results, and then puts them on the first nodes.
    static func skewed(seed: UInt64, partitions counts: ClosedRange<Int>) -> ReplicaLayout {
        var random = SeededGenerator(seed: seed)
        let (count, factor) = (4 + random.below(6), [1, 3, 3][random.below(3)])
        let hasRacks = count % 3 == 0 && random.chance(1, in: 2)
        let nodes = (0..<count).map {
            Node(id: NodeID(Int32($0)), rack: hasRacks ? "r\($0 % 3)" : nil)
        }
        var layout = ReplicaLayout(nodes: nodes, partitions: [])
        func spread(_ order: [NodeID]) -> [NodeID] {
            order.reduce(into: []) { chosen, node in
                let isApart = !hasRacks || !chosen.contains { $0.rawValue % 3 == node.rawValue % 3 }
                if chosen.count < factor, isApart { chosen.append(node) }
            }
        }
        repeat {
            var loads = nodes.map { _ in (bytes: Int64(0), traffic: Int64(0)) }
            let sizes = (0..<Int.random(in: counts, using: &random)).map { _ in
                Int64((1 << 36) / (1 + random.below(64)))
            }
            layout.partitions = sizes.sorted(by: >).enumerated().map { index, bytes in
                let replicas = spread(
                    nodes.map(\.id).sorted {
                        loads[Int($0.rawValue)].bytes < loads[Int($1.rawValue)].bytes
                    }
                )
                var partition = Partition(
                    id: .init(topic: "t\(index % 5)", partition: Int32(index)),
                    replicas: replicas
                )
                partition.bytes = bytes
                for node in replicas { loads[Int(node.rawValue)].bytes += bytes }
                return partition
            }
            let rates = sizes.map { _ in Int64((1 << 28) / (1 + random.below(64))) }
            var unrated = layout.partitions.indices.shuffled(using: &random)
            for rate in rates.sorted(by: >) {
                let idlest = nodes.indices.min { loads[$0].traffic < loads[$1].traffic } ?? 0
                let held = unrated.firstIndex {
                    layout.partitions[$0].replicas.contains(NodeID(Int32(idlest)))
                }
                let index = unrated.remove(at: held ?? 0)
                layout.partitions[index].replicas.sort {
                    loads[Int($0.rawValue)].traffic < loads[Int($1.rawValue)].traffic
                }
                layout.partitions[index].traffic = rate
                loads[Int(layout.partitions[index].replicas[0].rawValue)].traffic += rate
            }
        } while layout.skew > 1.2
        let used = nodes.map(\.id).prefix(Int.random(in: 3...count, using: &random))
        for index in layout.partitions.indices {
            layout.partitions[index].replicas = spread(used.shuffled(using: &random))
        }
        return layout
    }

    var bytesByNode: [Int64] {
        nodes.map { node in
            partitions.reduce(0) { $0 + ($1.replicas.contains(node.id) ? $1.bytes : 0) }
        }
    }

    /// The highest ratio of a node's bytes, or of its traffic, to the mean.
    var skew: Double {
        let traffic: [Int64] = nodes.map { node in
            partitions.reduce(0) { $0 + ($1.replicas.first == node.id ? $1.traffic : 0) }
        }
        func ratio(_ loads: [Int64]) -> Double {
            let (most, total): (Int64, Int64) = (loads.max() ?? 0, loads.reduce(1, +))
            return Double(most * Int64(loads.count)) / Double(total)
        }
        return max(ratio(bytesByNode), ratio(traffic))
    }

    func applying(_ moves: [PartitionMove]) -> ReplicaLayout {
        let targets = Dictionary(moves.map { ($0.partition, $0.to) }) { _, last in last }
        var layout = self
        for (index, partition) in partitions.enumerated() {
            layout.partitions[index].replicas = targets[partition.id] ?? partition.replicas
        }
        return layout
    }
}
