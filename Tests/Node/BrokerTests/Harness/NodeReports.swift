import NodeCore
import Partitions
import Platform

@testable import Broker

extension Machine {
    /// The message of the condition of this kind that the node reports to the health.
    func condition(_ kind: String) -> String? {
        node?.partitions.localNode.conditions.all.first { $0.kind == kind }?.message
    }

    /// The value of a series.
    func gauge(_ name: String) -> Double? {
        let lines = node?.metrics.prometheusText().split(separator: "\n") ?? []
        return lines.first { $0.hasPrefix(name + " ") }.flatMap {
            Double($0.dropFirst(name.count + 1))
        }
    }
}
