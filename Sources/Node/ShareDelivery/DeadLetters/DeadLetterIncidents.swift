import KafkaProtocol
import KafkaWire
import NodeCore
import Partitions
import Platform
import Synchronization

/// Why a record was settled without a whole letter.
enum DeadLetterIncident: CaseIterable, Sendable {
    case tooLarge
    case unreadable
    /// The log no longer had the record that the letter should have copied.
    case removed
    /// The record is a letter already, and gets no other.
    case circle
}

/// Counts the incidents of a node, and shows the last of each kind in the health for an hour.
final class DeadLetterIncidents: Sendable {
    private static let shownFor = Nanoseconds.seconds(3_600)

    private let conditions: NodeConditions
    private let log: Logger
    private let limiter: LogLimiter
    private let incomplete: Counter
    private let circles: Counter
    /// When each warning ends; a warning has a timer exactly while it has an entry.
    private let ends = Mutex<[DeadLetterIncident: MonotonicTime]>([:])

    init(_ localNode: LocalNode, clock: any Clock, metrics: MetricsRegistry) {
        (conditions, log) = (localNode.conditions, localNode.log)
        limiter = LogLimiter(every: .seconds(60), clock: clock)
        incomplete = metrics.counter(
            "chronik_dead_letters_incomplete_total",
            "Dead letters that lack their record, because it is too large, unreadable or removed."
        )
        circles = metrics.counter(
            "chronik_dead_letter_circles_total",
            "Dead letters that were settled without another, which would have gone in a circle."
        )
    }

    /// Call it on `loop`, once the batch is committed.
    func report(_ batch: DeadLetterBatch, _ format: DeadLetter.Format, on loop: EventLoop) {
        if batch.isOversized { CoverageMark.deadLetterOversized.hit() }
        for incident in DeadLetterIncident.allCases {
            guard let (offset, count) = batch.incidents[incident] else { continue }
            if incident == .circle { CoverageMark.deadLetterCircleBroken.hit() }
            if incident == .tooLarge { CoverageMark.deadLetterReduced.hit() }
            (incident == .circle ? circles : incomplete).increment(by: count)
            let condition = Self.condition(of: incident, at: offset, format)
            limiter.limited { _ in
                log.warning("a record has no whole dead letter", ["detail": condition.message])
            }
            let end = loop.clock.monotonic + Self.shownFor
            let hasTimer = ends.withLock {
                conditions.set("dead_letter.\(incident)", to: condition)
                return $0.updateValue(end, forKey: incident) != nil
            }
            if !hasTimer { expire(incident, on: loop) }
        }
    }

    private func expire(_ incident: DeadLetterIncident, on loop: EventLoop) {
        let now = loop.clock.monotonic
        let remaining: Nanoseconds? = ends.withLock {
            if let end = $0[incident], end > now { return end - now }
            $0[incident] = nil
            conditions.set("dead_letter.\(incident)", to: nil)
            return nil
        }
        guard let remaining else { return }
        _ = loop.schedule(in: remaining) { [weak self, unowned loop] in
            self?.expire(incident, on: loop)
        }
    }

    private static func condition(
        of incident: DeadLetterIncident,
        at offset: Offset,
        _ format: DeadLetter.Format
    ) -> NodeCondition {
        let record =
            "offset \(offset) of \(format.source) in share group "
            + format.group.wireText.prefix(255).debugDescription
        let original = "`chronik consume --offset` reads the record while its topic retains it"
        let message =
            switch incident {
            case .tooLarge where format.maxBytes >= format.maxBatchBytes:
                "the dead letter for \(record) lacks the record, since a letter from this node has at most"
                    + " \(format.maxBatchBytes) bytes; send smaller jobs; \(original)"
            case .tooLarge:
                "the dead letter for \(record) lacks the record, which is too large; raise"
                    + " max.message.bytes of the topic \(format.target); \(original)"
            case .unreadable:
                "the dead letter for \(record) lacks the record, since the broker cannot read its"
                    + " batch; the letter's message in \(format.target) says more; have the"
                    + " producer send smaller, well-formed batches"
            case .removed:
                "the dead letter for \(record) lacks the record, which was removed from the log"
                    + " before the letter could be written; unless it was deleted on purpose, have"
                    + " the producer send the job again, and keep free space on the disks"
            case .circle:
                "\(record) is a dead letter already, and got no other in \(format.target), since"
                    + " that would be a circle; it stays in \(format.source.topic); unsubscribe the"
                    + " group from that topic, or give it another errors.deadletterqueue.topic.name"
            }
        return NodeCondition(
            severity: .warning,
            kind: incident == .circle ? "dead_letter_circle" : "dead_letter_incomplete",
            message: message
        )
    }
}
