import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import Security

/// An act as an operator sees it, whether the metadata or a coordinator keeps it.
package struct ActSummary: Sendable, Equatable {
    /// The raw values are in JSON.
    package enum Kind: String, Sendable, CaseIterable {
        case deleteTopic = "delete_topic"
        case deleteTable = "delete_table"
        case deleteRecords = "delete_records"
        case followSource = "follow_source"
        case shortenRetention = "shorten_retention"
        case endTiering = "end_tiering"
        case enableCompaction = "enable_compaction"
        case resetOffsets = "reset_offsets"
        case deleteOffsets = "delete_offsets"
        case deleteGroup = "delete_group"
    }

    package enum State: String, Sendable {
        case kept, undoing, purging
    }

    package enum Subject: Sendable, Equatable {
        case topic(String)
        case group(String)

        package var resource: AclResource {
            switch self {
            case .topic(let name): .topic(name)
            case .group(let id): .group(id)
            }
        }
    }

    package var id: String
    package var kind: Kind
    package var subject: Subject
    /// `nil` if no client asked for it: a link did, or the nodes' settings.
    package var principal: String?
    /// ``principal``, and the others whose deletions were merged into the act.
    package var principals: [String]
    package var time: ClusterTime
    package var expiry: ClusterTime
    package var state: State
    /// Offsets that are kept; `nil` if that is unknown, and for a group.
    package var records: Int64?
    /// Their size on one replica; `nil` likewise.
    package var bytes: Int64?
    /// `nil` for a topic.
    package var positions: Int?
    /// Whether the bucket may hold what is kept.
    package var isTiered = false

    /// The permissions that the act required, and that a purge of it requires.
    package var destroying: [(operation: AclOperation, resource: AclResource)] {
        switch kind {
        case .shortenRetention, .endTiering, .enableCompaction, .deleteTable:
            [(.alterConfigs, subject.resource), (.delete, subject.resource)]
        default: [(.delete, subject.resource)]
        }
    }

    /// The additional permissions for a purge: it expires recovery points, which hold every other
    /// topic too.
    package var expiring: [(operation: AclOperation, resource: AclResource)] {
        isTiered ? [(.alter, .cluster)] : []
    }
}

extension ActSummary {
    package init(_ act: UndoAct, in image: MetadataImage) {
        let kind: Kind =
            switch act.kind {
            case .topicDeletion: .deleteTopic
            case .recordDeletion: .deleteRecords
            case .mirrorStart: .followSource
            case .retention: act.endsTiering ? .endTiering : .shortenRetention
            case .compaction: .enableCompaction
            case .tableDeletion: .deleteTable
            }
        let state: State =
            switch act.state {
            case .kept: .kept
            case .undoing: .undoing
            case .purging: .purging
            }
        self.init(
            id: "\(act.id)",
            kind: kind,
            subject: .topic(KeptTopics(image).topicName(of: act)),
            principal: act.principal,
            principals: image.undo.principals(of: act),
            time: act.time,
            expiry: UndoPolicy(image).expiry(of: act),
            state: state
        )
        if !act.isPurging,
            let totals = act.deletedTable.flatMap({ image.tables[$0] })?.progress.totals
        {
            (records, bytes) = (totals.rows, totals.bytes)
        }
    }

    init(_ act: GroupAct, in image: MetadataImage) {
        self.init(
            id: act.id,
            kind: act.kind,
            subject: .group(act.group),
            principal: act.principal,
            principals: act.principal.map { [$0] } ?? [],
            time: act.time,
            expiry: min(act.time, ClusterTime(.max / 2)) + UndoPolicy(image).retention,
            state: .kept,
            positions: act.positions
        )
    }

    /// Sums the sizes reported by the leaders of the act's kept topic, or else of its own topic.
    mutating func measure(_ act: UndoAct, in partitions: [KeptPartition?]?) {
        // One node's default may have tiered it.
        if partitions?.contains(where: { $0?.isTiered == true }) == true { isTiered = true }
        guard let known = partitions?.compactMap({ $0 }), known.count == partitions?.count,
            act.deletedTable == nil
        else { return }
        let sizes = known.map { $0.size(keptFor: act) }
        (records, bytes) = (sizes.reduce(0) { $0 + $1.records }, sizes.reduce(0) { $0 + $1.bytes })
    }
}

extension KeptPartition {
    /// The offsets of a range that the log still has.
    func count(_ range: Range<Offset>) -> Int64 { Int64(range.clamped(to: offsets).count) }

    fileprivate func size(keptFor act: UndoAct) -> (records: Int64, bytes: Int64) {
        let all = hidden.reduce(0) { $0 + count($1.offsets) }
        guard act.movesStart else { return (count(offsets) - all, max(0, bytes - hiddenBytes)) }
        let own = hidden.filter { $0.act == act.id }.reduce(0) { $0 + count($1.offsets) }
        return (own, own == 0 ? 0 : Int64(Double(hiddenBytes) * Double(own) / Double(all)))
    }
}
