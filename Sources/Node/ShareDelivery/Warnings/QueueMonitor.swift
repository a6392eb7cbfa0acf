import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Synchronization

/// Shows warnings about the share groups of this node's led partitions in its health, and logs each
/// when it begins.
final class QueueMonitor: Sendable {
    /// A share group in a topic.
    struct Queue: Hashable {
        let group: String
        let topic: String
    }

    /// A share group in one partition.
    struct Reading {
        let queue: Queue
        let raftGroup: UInt64
        /// ``SharePartitionSummary/expired``; `nil` on a mirror, whose jobs are its source's.
        let expired: Int64?
        /// The milliseconds since that count last grew, if ``JobLosses`` has them.
        var age: Milliseconds?
    }

    private struct Key: Hashable {
        let queue: Queue
        let raftGroup: UInt64
    }

    private struct Loss {
        let count: Int64
        let shownUntil: MonotonicTime
    }

    private struct Findings {
        /// The inputs of `warnings`: the image's version, and whether each queue is a mirror's.
        var basis: (version: UInt64, queues: [Queue: Bool]) = (0, [:])
        var warnings: [QueueWarning] = []
        var losses: [Key: Loss] = [:]
    }

    private struct State {
        var byLoop: [Int: Findings] = [:]
        /// By the keys of their conditions.
        var listed: [String: QueueWarning] = [:]
    }

    private static let maxListed = 10
    private static let lossShownFor = Nanoseconds.seconds(86_400)
    /// Below feature level 5, a new leader does not know how old a loss is.
    private static let earlierLossShownFor = Nanoseconds.seconds(3_600)

    private let inspector: QueueInspector
    private let conditions: NodeConditions
    private let log = Logger("groups")
    private let state = Mutex(State())

    init(_ inspector: QueueInspector, conditions: NodeConditions) {
        self.inspector = inspector
        self.conditions = conditions
    }

    /// Replaces all that is known of one event loop.
    func update(_ readings: [Reading], of loop: Int, now: MonotonicTime) {
        var findings = state.withLock { $0.byLoop[loop] } ?? Findings()
        let version = inspector.authorizer.published.version
        let queues = Dictionary(readings.map { ($0.queue, $0.expired == nil) }) { $0 && $1 }
        if findings.basis.version != version || findings.basis.queues != queues {
            findings.basis = (version, queues)
            findings.warnings = queues.flatMap { queue, isMirror in
                inspector.warnings(of: queue.group, topics: [queue.topic])
                    .filter { !isMirror || $0.kind == .lettersWithoutRead }
            }
        }
        findings.losses = Self.losses(in: readings, after: findings.losses, now: now)
        let begun = state.withLock { [findings] in
            $0.byLoop[loop] = findings
            return publish(&$0, now: now)
        }
        for warning in begun { warning.write(to: log) }
    }

    private static func losses(
        in readings: [Reading],
        after known: [Key: Loss],
        now: MonotonicTime
    ) -> [Key: Loss] {
        var losses: [Key: Loss] = [:]
        for reading in readings {
            guard let count = reading.expired else { continue }
            let key = Key(queue: reading.queue, raftGroup: reading.raftGroup)
            let last = known[key] ?? Loss(count: count, shownUntil: now + earlierLossShownFor)
            var until = count > last.count ? now + lossShownFor : last.shownUntil
            if let age = reading.age {
                until =
                    now + lossShownFor - min(age, lossShownFor.inMilliseconds).inNanoseconds
            }
            losses[key] = Loss(count: count, shownUntil: until)
        }
        return losses
    }

    /// - Returns: The warnings that were not listed before.
    private func publish(_ state: inout State, now: MonotonicTime) -> [QueueWarning] {
        var counts: [Queue: Int64] = [:]
        for (entryKey, loss) in state.byLoop.values.lazy.flatMap(\.losses)
        where loss.count > 0 && now < loss.shownUntil {
            counts[entryKey.queue, default: 0] &+= loss.count
        }
        // A loss keeps its key while its count grows.
        var all: [String: QueueWarning] = [:]
        for (queue, count) in counts {
            all["\(queue.topic) \(queue.group)"] = Self.warning(ofLost: count, in: queue)
        }
        for warning in state.byLoop.values.lazy.flatMap(\.warnings) {
            all[warning.message] = warning
        }

        var listed: [String: QueueWarning] = [:]
        for kind in QueueWarning.Kind.allCases {
            let ofKind = all.filter { $1.kind == kind }.sorted { $0.key < $1.key }
            for (key, warning) in ofKind.prefix(Self.maxListed) {
                listed["\(kind.rawValue).\(key)"] = warning
            }
            let rest = ofKind.count - Self.maxListed
            set(
                "\(kind.rawValue)~",
                kind,
                rest > 0 ? "\(rest) more of this kind are not listed" : nil
            )
        }
        for key in state.listed.keys where listed[key] == nil { conditions.set(key, to: nil) }
        for (key, warning) in listed { set(key, warning.kind, warning.message) }
        let before = exchange(&state.listed, with: listed)
        return listed.filter { before[$0.key] == nil }.sorted { $0.key < $1.key }.map(\.value)
    }

    private func set(_ key: String, _ kind: QueueWarning.Kind, _ message: String?) {
        conditions.set(
            key,
            to: message.map { NodeCondition(severity: .warning, kind: kind.rawValue, message: $0) }
        )
    }

    private static func warning(ofLost count: Int64, in queue: Queue) -> QueueWarning {
        QueueWarning(
            .jobsLost,
            of: queue.group,
            in: queue.topic,
            "has lost \(count) \(count == 1 ? "job" : "jobs") of the topic \(queue.topic), removed"
                + " from the log before being settled; keep its records longer, add workers, or give"
                + " the group a dead-letter topic"
        )
    }
}

extension QueueMonitor.Reading {
    init(
        _ group: String,
        in partition: Partition,
        _ summary: SharePartitionSummary,
        now: ClusterTime
    ) {
        let losses = partition.log.features[JobLosses.self]
        self.init(
            queue: .init(group: group, topic: partition.id.topic),
            raftGroup: partition.groupID,
            expired: partition.configuration.mirror.isUnpromoted ? nil : summary.expired,
            age: losses.time(of: group, count: summary.expired, now: now).map { now - $0 }
        )
    }
}
