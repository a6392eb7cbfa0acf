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

    private struct Leadership {
        let term: UInt64
        var decided: UInt64 = 0
        var applied: UInt64 = 0
    }

    private var controller: MetadataController
    package private(set) var committed: MetadataImage
    private var leadership: Leadership?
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
    package var isLeading: Bool { leadership != nil }
    package var recordsUnderWay: Int { leadership.map { Int($0.decided - $0.applied) } ?? 0 }

    /// Starts leading.
    ///
    /// An entry of this term must be applied, so that `committed` has all records of earlier
    /// leaders.
    package mutating func begin(term: UInt64) {
        leadership = Leadership(term: term)
        controller.reset(to: committed)
    }

    /// Stops leading and forgets the uncommitted decisions, which may or may not be committed
    /// later.
    package mutating func end() {
        if recordsUnderWay > 0 { CoverageMark.decisionsForgotten.hit() }
        leadership = nil
        controller.reset(to: committed)
    }

    /// Replaces all state with a snapshot from another leader.
    package mutating func restore(_ image: MetadataImage) {
        precondition(!isLeading, "a leader of term \(leadership?.term ?? 0) was given a snapshot")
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
        guard let leadership else {
            throw .init(.notController, "this node does not lead the metadata")
        }
        guard recordsUnderWay < limit else {
            throw .init(
                .throttlingQuotaExceeded,
                "\(recordsUnderWay) metadata records are pending; the limit is \(limit)"
            )
        }
        let before = controller.decided
        var records: [MetadataRecord] = []
        let result: Result<Value, MetadataError>
        do {
            let decision = try decide(&controller)
            records = decision.records
            result = .success(decision.result)
        } catch {
            result = .failure(error)
        }
        let level = controller.decided.featureLevel
        for record in records {
            precondition(
                record.requiredLevel <= level,
                "decided a record of feature level \(record.requiredLevel) at level \(level)"
            )
        }
        let position = leadership.decided + UInt64(records.count)
        self.leadership?.decided = position
        return Pending(
            ticket: Ticket(term: leadership.term, position: position),
            records: records,
            result: result,
            before: before,
            positionBefore: leadership.decided
        )
    }

    /// Withdraws the last decision, because the log refused its records.
    package mutating func withdraw<Value>(_ pending: Pending<Value>) {
        guard let leadership, pending.ticket.term == leadership.term else { return }
        precondition(
            pending.ticket.position == leadership.decided,
            "withdrew position \(pending.ticket.position) under \(leadership.decided)"
        )
        precondition(
            pending.positionBefore >= leadership.applied,
            "withdrew position \(pending.ticket.position), applied is \(leadership.applied)"
        )
        controller.reset(to: pending.before)
        self.leadership?.decided = pending.positionBefore
    }

    /// Applies a batch of committed records.
    package mutating func replay(_ records: [MetadataRecord]) {
        for record in records { committed.replay(record) }
        leadership?.applied += UInt64(records.count)
        guard let leadership else { return controller.reset(to: committed) }
        precondition(
            leadership.applied <= leadership.decided,
            "applied \(leadership.applied) records of a term in which \(leadership.decided) were decided"
        )
        guard leadership.applied == leadership.decided else { return }
        precondition(
            Self.counters(in: committed) == Self.counters(in: decided),
            "the committed records give \(Self.counters(in: committed)), the decided ones"
                + " \(Self.counters(in: decided))"
        )
        // The images are equal now, but the decided one shares less memory with published images.
        controller.reset(to: committed)
    }

    package func state(of ticket: Ticket) -> State {
        guard let leadership, ticket.term == leadership.term else { return .lost }
        return ticket.position <= leadership.applied ? .committed : .waiting
    }

    /// The part of an image that is cheap to compare.
    private static func counters(
        in image: MetadataImage
    ) -> (partitions: Int, nextGroupID: UInt64, nextProducerID: Int64) {
        (image.partitionCount, image.nextGroupID, image.nextProducerID)
    }
}

extension DecisionPipeline.Pending: Sendable where Value: Sendable {}
