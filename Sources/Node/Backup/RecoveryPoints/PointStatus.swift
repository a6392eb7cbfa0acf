import Admin
import Bytes
import ClusterMetadata
import NodeCore
import Platform

/// A node's request to the metadata leader about recovery points.
enum PointRequest: Sendable, Equatable, BinaryCodable {
    case status
    /// Asks for a point whose cut begins after this request.
    case newPoint
    /// Repeats that, with the ``PointStatus/lastCut`` of its response.
    case point(after: CutID)

    static let layout = Layout<Self>(cases: [
        Case(1, .status),
        Case(2, .newPoint),
        Case(3, Self.point) { if case .point(let cut) = $0 { cut } else { nil } },
    ]).ignoringTrailingBytes
}

/// The metadata leader's status of recovery points; the other nodes keep a copy.
struct PointStatus: Sendable, Equatable, BinaryCodable {
    struct Newest: Sendable, Equatable, BinaryCodable {
        /// A point that was found in the bucket has the lowest id.
        let cut: CutID
        /// When the cut began.
        var began: MonotonicTime
        let summary: RecoveryPointSummary
        /// Why the point does not restore all of its records.
        var defect: String?

        static let layout = Layout(
            { Self(cut: $0, began: MonotonicTime(-$1), summary: $2) },
            fields: Field(\.cut),
            Field({ max(0, -$0.began.rawValue) }, as: Int64.layout.within(0..<1 << 62)),
            Field(\.summary, as: summary)
        )

        private static let summary = Layout(
            RecoveryPointSummary.init(id:time:topics:tieredTopics:byteCount:),
            fields: Field(\.id),
            Field(\.time),
            Field(\.topics, as: .int64),
            Field(\.tieredTopics, as: .int64),
            Field(\.byteCount, as: .int64)
        )
    }

    struct Failure: Sendable, Equatable, BinaryCodable {
        let cut: CutID
        let reason: String

        static let layout = Layout(Self.init, \.cut, \.reason)
    }

    /// The last attempt that has begun.
    var lastCut = CutID(term: 0, number: 0)
    var newest: Newest?
    /// The failure of the last attempt that has ended.
    var failure: Failure?
    /// The findings of the last collection that need an operator.
    var collectionFailure: String?

    /// Release 0.2.0 neither sends nor reads the defect.
    static let layout = Layout.constant(Self())
        .then(\.lastCut)
        .then(\.newest)
        .then(\.failure)
        .then(\.collectionFailure)
        .then(\.defect, as: .standard.ifMissing(nil))
        .ignoringTrailingBytes

    private var defect: String? {
        get { newest?.defect }
        set { newest?.defect = newValue }
    }

    /// Times cross the network relative to the present, so the nodes' clocks need not agree.
    ///
    /// The sender subtracts its time, and the receiver adds its own.
    func shifted(by nanoseconds: Nanoseconds) -> Self {
        var status = self
        status.newest?.began += nanoseconds
        return status
    }
}
