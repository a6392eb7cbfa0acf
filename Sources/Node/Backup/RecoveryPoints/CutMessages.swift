import Bytes
import ClusterMetadata
import KafkaProtocol
import ObjectStorage

/// Names one attempt at a recovery point; a later attempt has a larger id.
struct CutID: Sendable, Comparable, BinaryCodable {
    let term: LeaderEpoch
    let number: UInt64

    static func < (left: Self, right: Self) -> Bool {
        (left.term, left.number) < (right.term, right.number)
    }

    static let layout = Layout(Self.init, \.term, \.number)
}

/// The metadata leader's request that a node take a step of a cut; repeating it asks for the result.
struct CutRequest: Sendable, Equatable, BinaryCodable {
    /// In the order of a cut: every node has finished a step before any node begins the next.
    enum Step: UInt8, Sendable, BinaryCodable {
        case holdCommits = 1
        case captureOffsets = 2
        case capturePartitions = 3
        /// Releases the commits, and confirms each leadership that the earlier steps relied on.
        case confirm = 4
        case writeParts = 5
        /// At any time: releases the commits, and frees what was captured.
        case end = 6
    }

    let cut: CutID
    let step: Step

    static let layout = Layout(Self.init, \.cut, \.step).ignoringTrailingBytes
}

/// A node's response to a ``CutRequest``.
enum CutResponse: Sendable, Equatable, BinaryCodable {
    case running
    /// `groups` are the Raft groups that the node vouches for, after holding and after confirming.
    case done(groups: [UInt64] = [], parts: [PartReference] = [])
    case failed(String)

    static let layout = Layout<Self>(cases: [
        Case(1, .running),
        Case(2, Self.done) {
            if case .done(let groups, let parts) = $0 { (groups, parts) } else { nil }
        },
        Case(3, Self.failed) { if case .failed(let reason) = $0 { reason } else { nil } },
    ]).ignoringTrailingBytes
}
