import KafkaProtocol
import Platform

/// Lets a leader make decisions without waiting for earlier decisions to commit.
///
/// It holds two images. `committed` has the applied records of the log, and is what readers see.
/// `decided` also has the uncommitted records, and is the basis of the next decision. A leader
/// appends only these records to the metadata log, in this order, so the records applied in its
/// term are a prefix of the decided ones.
///
///     following --begin--> leading --end--> following (uncommitted records: lost or unknown)
///     leading: decide appends, replay of a committed record settles, withdraw takes back
///
/// Positions count records since the term began; a decision is settled once its position is
/// applied.
package struct DecisionPipeline: Sendable {
    /// The position of a decision within its term.
    package struct Ticket: Sendable, Equatable {
        package let term: UInt64
        /// The number of records applied in the term once this decision and all earlier ones are
        /// committed.
        package let position: UInt64
    }

    /// A decision that takes effect once its ticket is settled.
    ///
    /// A decision without records waits too, because it may depend on records that are never
    /// committed.
    package struct Pending<Value> {
        package let ticket: Ticket
        package let records: [MetadataRecord]
        package let result: Result<Value, MetadataError>
        fileprivate let before: MetadataImage
        fileprivate let positionBefore: UInt64
    }

    package enum State: Sendable, Equatable {
        case waiting
        case committed
        /// Leadership was lost before the commit, so the outcome is unknown.
        case lost
    }

    private var controller: MetadataController
    package private(set) var committed: MetadataImage
    private var term: UInt64?
    private var decidedPosition: UInt64 = 0
    private var appliedPosition: UInt64 = 0
    /// The maximum number of uncommitted records.
    private let limit: Int

    package init(
        settings: MetadataController.Settings,
        committed: MetadataImage = MetadataImage(),
        limit: Int = 100_000
    ) {
        controller = MetadataController(settings: settings, committed: committed)
        self.committed = committed
        self.limit = limit
    }

    package var decided: MetadataImage { controller.decided }

    package var settings: MetadataController.Settings { controller.settings }
    package var isLeading: Bool { term != nil }
    package var recordsUnderWay: Int { Int(decidedPosition - appliedPosition) }

    /// Starts leading.
    ///
    /// An entry of this term must be applied, so that `committed` has all records of earlier
    /// leaders.
    package mutating func begin(term: UInt64) {
        self.term = term
        decidedPosition = 0
        appliedPosition = 0
        controller.reset(to: committed)
    }

    /// Stops leading and forgets the uncommitted decisions, which may or may not be committed
    /// later.
    package mutating func end() {
        if decidedPosition > appliedPosition { CoverageMark.decisionsForgotten.hit() }
        term = nil
        controller.reset(to: committed)
    }

    /// Replaces all state with a snapshot from another leader.
    package mutating func restore(_ image: MetadataImage) {
        precondition(term == nil, "a leader of term \(term ?? 0) was given a snapshot")
        CoverageMark.metadataRestored.hit()
        committed = image
        controller.reset(to: image)
    }

    /// Makes a decision on top of all earlier decisions.
    ///
    /// Before the next decision, the caller must append the records to the log or withdraw them.
    ///
    /// - Throws: If this node does not lead, or has too many uncommitted records.
    package mutating func decide<Value>(
        _ decide: (inout MetadataController) throws(MetadataError) -> Decision<Value>
    ) throws(MetadataError) -> Pending<Value> {
        guard let term else {
            throw .init(.notController, "this node does not lead the metadata")
        }
        guard recordsUnderWay < limit else {
            throw .init(
                .throttlingQuotaExceeded,
                "\(recordsUnderWay) metadata records are pending; the limit is \(limit)"
            )
        }
        let before = controller.decided
        let positionBefore = decidedPosition
        var records: [MetadataRecord] = []
        let result: Result<Value, MetadataError>
        do {
            let decision = try decide(&controller)
            records = decision.records
            result = .success(decision.result)
        } catch {
            result = .failure(error)
        }
        decidedPosition += UInt64(records.count)
        return Pending(
            ticket: Ticket(term: term, position: decidedPosition),
            records: records,
            result: result,
            before: before,
            positionBefore: positionBefore
        )
    }

    /// Withdraws the last decision, because the log refused its records.
    package mutating func withdraw<Value>(_ pending: Pending<Value>) {
        guard pending.ticket.term == term else { return }
        precondition(
            pending.ticket.position == decidedPosition,
            "withdrew position \(pending.ticket.position) under \(decidedPosition)"
        )
        precondition(
            pending.positionBefore >= appliedPosition,
            "withdrew position \(pending.ticket.position), applied is \(appliedPosition)"
        )
        controller.reset(to: pending.before)
        decidedPosition = pending.positionBefore
    }

    /// Applies a batch of committed records.
    package mutating func replay(_ records: [MetadataRecord]) {
        for record in records { committed.replay(record) }
        guard term != nil else { return controller.reset(to: committed) }
        appliedPosition += UInt64(records.count)
        precondition(
            appliedPosition <= decidedPosition,
            "applied \(appliedPosition) records of a term in which \(decidedPosition) were decided"
        )
        // The images are equal now, but the decided one shares less memory with published images.
        if appliedPosition == decidedPosition { controller.reset(to: committed) }
    }

    package func state(of ticket: Ticket) -> State {
        if ticket.term == term { return ticket.position <= appliedPosition ? .committed : .waiting }
        return .lost
    }
}

extension DecisionPipeline.Pending: Sendable where Value: Sendable {}
