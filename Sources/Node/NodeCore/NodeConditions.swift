import Synchronization

/// A fault that a part of a node has found, for the cluster's health.
package struct NodeCondition: Sendable, Equatable {
    package enum Severity: UInt8, Sendable {
        /// Listed, but the cluster counts as healthy.
        case warning = 1
        case error = 2
    }

    package let severity: Severity
    /// The cause as the health's JSON names it, in snake case.
    package let kind: String
    /// A sentence that names the remedy.
    package let message: String
    /// The name of the link, or of the table's topic, that the condition is about.
    package var subject: String?

    package init(severity: Severity, kind: String, message: String, subject: String? = nil) {
        self.severity = severity
        self.kind = kind
        self.message = message
        self.subject = subject
    }
}

/// The conditions that hold on this node now.
package final class NodeConditions: Sendable {
    private let byKey = Mutex<[String: NodeCondition]>([:])
    private let sources = Mutex<[@Sendable () -> [NodeCondition]]>([])

    package init() {}

    /// Replaces the condition under `key`; `nil` ends it.
    package func set(_ key: String, to condition: NodeCondition?) {
        byKey.withLock { $0[key] = condition }
    }

    /// Adds a condition that is evaluated for each report, such as one that ends with time.
    package func sample(_ source: @escaping @Sendable () -> NodeCondition?) {
        sampleAll { source().map { [$0] } ?? [] }
    }

    /// Adds a list of conditions that is evaluated for each report.
    package func sampleAll(_ source: @escaping @Sendable () -> [NodeCondition]) {
        sources.withLock { $0.append(source) }
    }

    /// In the order of their keys, and then the sampled ones.
    package var all: [NodeCondition] {
        let sampled = sources.withLock { $0 }.flatMap { $0() }
        return byKey.withLock { $0.sorted { $0.key < $1.key }.map(\.value) } + sampled
    }
}
