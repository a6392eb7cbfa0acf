import KafkaProtocol
import Platform

/// The leader's volatile state for a transactional id that is open or being changed.
final class TransactionProgress {
    /// One step at a time per id; requests wait in every phase but `idle`.
    enum Phase: Equatable {
        case idle
        case allocatingProducerID
        case writingState
        case writingMarkers
        /// Its commit markers wait for the end of a ``CommitHold``.
        case commitHeld
        case backingOff(until: Uptime)
    }

    struct HeldRequest {
        let request: TransactionRequest
        let token: ReplyToken
        let deadline: Uptime
    }

    private static let minBackoff: Milliseconds = 50
    private static let maxBackoff: Milliseconds = 200

    let id: String
    var phase = Phase.idle
    /// In order of arrival, and so of deadlines.
    var held: [HeldRequest] = []
    /// Set while the transaction is ongoing.
    var timeoutDeadline = Uptime.max
    /// The partitions of a prepared transaction that lack their marker; `nil` before any is sent.
    var unmarked: [TopicPartition]?
    /// Since the last committed transition.
    var failures = 0

    init(id: String) { self.id = id }

    /// The request that a producer id is being allocated for does not time out.
    private var expirable: ArraySlice<HeldRequest> {
        held.dropFirst(phase == .allocatingProducerID ? 1 : 0)
    }

    /// When the next step is due without any outside event.
    var stepDeadline: Uptime {
        switch phase {
        case .idle: timeoutDeadline
        case .backingOff(let until): until
        case .allocatingProducerID, .writingState, .writingMarkers, .commitHeld: .max
        }
    }

    var nextDeadline: Uptime { min(stepDeadline, expirable.first?.deadline ?? .max) }

    /// Removes the requests that were held for too long.
    func takeExpired(now: Uptime) -> [ReplyToken] {
        let expired = expirable.prefix { $0.deadline <= now }
        held.removeSubrange(expired.indices)
        return expired.map(\.token)
    }

    func backOff(now: Uptime) {
        phase = .backingOff(until: now + min(Self.minBackoff << min(failures, 8), Self.maxBackoff))
        failures += 1
    }
}

/// Consecutive transitions of one transactional id that are written as one batch.
///
/// So a transaction's completion and the start of the next one take one round of replication.
struct TransactionBatch {
    private let committed: TransactionMetadata?
    private(set) var states: [TransactionMetadata] = []
    /// Sent once the batch is committed.
    var replies: [(token: ReplyToken, reply: TransactionReply)] = []
    /// Reported once the batch is committed.
    var events: [TransactionEvent] = []

    init(after committed: TransactionMetadata?) { self.committed = committed }

    var latest: TransactionMetadata? { states.last ?? committed }

    mutating func append(_ next: TransactionMetadata) {
        precondition(
            next.state.mayFollow(latest?.state),
            "a transaction goes from \(latest?.state.name ?? "no state") to \(next.state.name)"
        )
        if let latest, latest.producer.id != next.producer.id { events.append(.producerIDRotated) }
        // An ongoing state lists all partitions, so it supersedes the one before.
        if next.state == .ongoing && states.last?.state == .ongoing { states.removeLast() }
        states.append(next)
    }
}
