import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaWire
import Mirroring
import NodeCore
import Partitions
import Platform

/// Takes the steps of a cut-over on the partitions that this node leads.
struct LocalMirrors: NodeCallHandler {
    static let call = NodeCall(
        .mirrors,
        request: MirrorCall.layout,
        response: NodeMirrorReport.layout
    )

    let cluster: ClusterState
    let mirrors: NodeMirrors
    let lastBatches: LastBatches
    let board: LinkIssues

    var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in await perform(request) }]
    }

    func perform(_ call: MirrorCall) async -> NodeMirrorReport {
        let image = cluster.image
        guard let link = image.links[call.linkID] else { return NodeMirrorReport() }
        let statuses = await statuses(of: link.id, in: image)
        guard call.step != .status else {
            let entry = board[link.id]
            return NodeMirrorReport(
                partitions: statuses.map(MirrorReport.init),
                issues: entry.issues + Self.delays(in: statuses),
                followedAt: entry.followedAt
            )
        }
        let names = Set(call.topics.compactMap { image.topics.names[$0] })
        var reports = statuses.filter { names.contains($0.partition.topic) }.map(MirrorReport.init)
        switch call.step {
        case .status: break
        case .moveStarts: await mirrors.allowStarts(call.starts.map { ($0.id, $0.offset) })
        case .compare:
            // A log that was restored empty may end where the source does, with no batch to differ.
            var unknown: [TopicPartition: MirrorReport.Outcome] = [:]
            for status in statuses where status.phase == .awaitingFollow {
                unknown[status.partition] = status.reasonToFail.map { .pending($0) }
            }
            for status in statuses {
                // The monitor has yet to record a failure.
                let wait = status.isBeingVerified ? "it is being compared with the source" : nil
                if let reason = status.failure?.description ?? wait {
                    unknown[status.partition] = .pending(reason)
                }
            }
            let outcomes = await lastBatches.compare(reports, of: link)
            for index in reports.indices {
                let id = reports[index].id
                reports[index].outcome = unknown[id] ?? outcomes[id] ?? .done
            }
        case .promote:
            for (index, result) in await mirrors.promote(reports.map(\.id)).enumerated() {
                reports[index].take(result)
            }
        case .follow: reports = await follow(reports, of: link, in: image)
        }
        return NodeMirrorReport(partitions: reports)
    }

    /// Without the partitions of an earlier topic of the same name, which a shard may still have.
    func statuses(of link: KafkaUUID? = nil, in image: MetadataImage) async -> [MirrorStatus] {
        await mirrors.statuses(of: link).filter { image.topics.names[$0.topicID] != nil }
    }

    /// A sentence for each cause.
    static func delays(in statuses: [MirrorStatus]) -> [String] {
        let byCause = Dictionary(grouping: statuses.filter { $0.delay != nil }) { $0.delay ?? "" }
        return byCause.sorted { $0.key < $1.key }.map { cause, delayed in
            let others = delayed.count > 1 ? " and \(delayed.count - 1) more are" : " is"
            return LinkError("\(delayed[0].partition)\(others) not being copied: \(cause)")
                .description
        }.abridged(to: 10)
    }

    private func follow(
        _ reports: [MirrorReport],
        of link: ClusterLink,
        in image: MetadataImage
    ) async -> [MirrorReport] {
        @Sendable func goal(of id: TopicPartition) -> (offsets: [Offset], time: WallTime)? {
            guard let topic = image.topic(id.topic),
                case .rejoining(let offsets, let time, _) = image.links.mirror(of: topic.id)?.state
            else { return nil }
            return (offsets, time)
        }
        let level = reports.filter {
            goal(of: $0.id)?.offsets.dropFirst(Int($0.id.partition)).first == $0.mirroredEnd
        }
        let outcomes = await lastBatches.compare(level, of: link)
        return await cluster.loop.concurrently(reports, limit: 1_024) { report in
            var report = report
            guard let (offsets, time) = goal(of: report.id) else {
                report.outcome = .pending("its leader has not yet learned of the rejoin")
                return report
            }
            guard let offset = offsets.dropFirst(Int(report.id.partition)).first else {
                report.outcome = .differs("did not exist when the source was promoted")
                return report
            }
            report.outcome = outcomes[report.id] ?? .done
            guard report.outcome == .done else { return report }
            switch await mirrors.follow(report.id, from: offset, promotedAt: time) {
            case .success: break
            case .failure(.endsElsewhere(let end)):
                report.outcome = .differs(
                    "ends at \(end), but the source was promoted at \(offset)"
                )
            case .failure(let refusal): report.outcome = .pending(refusal.description)
            }
            return report
        }
    }
}

extension MirrorReport {
    init(_ status: MirrorStatus) {
        self.init(
            id: status.partition,
            start: max(0, status.logStart),
            mirroredEnd: max(0, status.promotedAt ?? status.logEnd),
            sourceEnd: status.sourceEnd,
            lag: status.lag,
            bytesPerSecond: status.bytesPerSecond,
            offsetsPerSecond: status.offsetsPerSecond,
            openTransactions: Int32(clamping: status.openTransactions),
            highestProducerID: status.highestProducerID,
            lastContact: status.lastContact,
            sourceStart: status.sourceStart,
            gap: status.gap,
            isBeingVerified: status.isBeingVerified,
            contents: status.contents
        )
    }

    fileprivate mutating func take(_ result: Result<MirrorPromotion, MirrorRefusal>) {
        switch result {
        case .failure(let refusal): outcome = .pending(refusal.description)
        case .success(let promotion):
            (mirroredEnd, highestProducerID) = (promotion.offset, promotion.highestProducerID)
            abortedCount = Int32(clamping: promotion.abortedCount)
            aborted = promotion.aborted.map { [id] in
                .init(
                    partition: id.partition,
                    producerID: $0.producerID,
                    firstOffset: $0.firstOffset
                )
            }
        }
    }
}
