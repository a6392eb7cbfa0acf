import ClusterMetadata
import KafkaClient
import KafkaProtocol
import Mirroring
import Platform

/// The offsets that a source has and its mirrors have passed, as after an undo at the source.
struct MissingRecords: Sendable {
    /// In the order of their severity.
    enum Cause: Comparable, Sendable {
        /// They precede the link's start time.
        case unwanted
        /// Each replica applies retention at its own time, so a new leader may start earlier.
        case expired
        /// The mirror is about to reveal them.
        case hidden
        /// The mirror never had them, or no longer keeps them.
        case absent
    }

    struct Finding: Sendable, Equatable {
        /// Ascending, and not empty.
        var offsets: [Range<Offset>]
        var cause: Cause

        /// Leaves out the offsets below `first`; if none remains, that is the cause of all.
        fileprivate mutating func excuse(before first: Offset, as excuse: Cause) {
            let rest = offsets.map { $0.clamped(to: first..<Offset.max) }.filter { !$0.isEmpty }
            if rest.isEmpty { cause = excuse } else if excuse == .unwanted { offsets = rest }
        }
    }

    private(set) var findings: [TopicPartition: Finding] = [:]
    /// The partitions whose start is not known on one of the sides.
    private(set) var unknown: Set<TopicPartition> = []

    /// Without the source: by its start in each mirror's last contact.
    init(lastSeenBy reports: [TopicPartition: MirrorReport], of link: ClusterLink) {
        for (id, report) in reports where report.sourceStart >= 0 {
            // Only the source knows which earlier offsets the start time excludes.
            let isWanted = link.startTime == nil || report.contents.revealsBefore > 0
            let first = isWanted ? 0 : report.gap?.lowerBound ?? report.start
            findings[id] = Self.finding(in: report, sourceStart: max(first, report.sourceStart))
        }
    }

    /// Asks the source; the reports must be older than its response.
    init(
        in partitions: [TopicPartition],
        by reports: [TopicPartition: MirrorReport],
        of link: ClusterLink,
        at source: SourceCluster,
        now: ClusterTime
    ) async throws(ClientError) {
        unknown = Set(partitions.filter { reports[$0] == nil })
        let passed = partitions.filter { reports[$0]?.missing(from: 0).isEmpty == false }
        for (id, start) in try await lookUp(.earliest, of: passed, at: source) {
            findings[id] = reports[id].flatMap { Self.finding(in: $0, sourceStart: start) }
        }
        if let time = link.startTime {
            for (id, first) in try await lookUp(.time(time), of: absent, at: source) {
                findings[id]?.excuse(before: first, as: .unwanted)
            }
        }
        guard !absent.isEmpty, try await TopicConfigs.areDescribed(by: source) else { return }
        let byTopic = Dictionary(grouping: absent, by: \.topic)
        for names in byTopic.keys.sorted().batches(of: TopicConfigs.batch) {
            // The local configuration may not have followed the undo yet.
            for (name, configs) in zip(names, try await source.configs(of: names)) {
                let ids = byTopic[name] ?? []
                try await excuseExpired(ids, by: try configs.get(), reports, at: source, now: now)
            }
        }
    }

    private static func finding(in report: MirrorReport, sourceStart: Offset) -> Finding? {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .sourceUndoNotFollowed { return nil }
        #endif
        let offsets = report.missing(from: sourceStart)
        let isHidden = sourceStart < report.contents.revealsBefore
        return offsets.isEmpty
            ? nil : Finding(offsets: offsets, cause: isHidden ? .hidden : .absent)
    }

    private var absent: [TopicPartition] { findings.filter { $1.cause == .absent }.keys.sorted() }

    private mutating func excuseExpired(
        _ partitions: [TopicPartition],
        by configs: [SourceConfig],
        _ reports: [TopicPartition: MirrorReport],
        at source: SourceCluster,
        now: ClusterTime
    ) async throws(ClientError) {
        func value(_ key: String) -> String { configs.first { $0.key == key }?.value ?? "" }
        guard value("cleanup.policy").firstRange(of: "delete") != nil else { return }
        let bytes = Int64(value("retention.bytes")) ?? -1
        for id in partitions
        where SourceRetention.isReached(bytes, by: reports[id]?.contents.retainedBytes ?? 0) {
            findings[id]?.cause = .expired
        }
        guard let age = Milliseconds(value("retention.ms")), age >= 0 else { return }
        let time = SourceRetention.oldestTimestamp(retainedFor: age, now: now)
        for (id, first) in try await lookUp(.time(time), of: partitions, at: source) {
            findings[id]?.excuse(before: first, as: .expired)
        }
    }

    /// A partition without such a record has the highest offset; one without a response is unknown.
    private mutating func lookUp(
        _ position: OffsetLookup.Position,
        of partitions: [TopicPartition],
        at source: SourceCluster
    ) async throws(ClientError) -> [TopicPartition: Offset] {
        guard !partitions.isEmpty else { return [:] }
        let offsets = try await OffsetLookup(position, in: source.client)
            .results(of: partitions, retryTimeout: 0).compactMapValues { try? $0.get() }
        for id in partitions where offsets[id] == nil {
            findings[id] = nil
            unknown.insert(id)
        }
        return offsets.mapValues { $0 < 0 ? .max : Offset($0) }
    }

    // MARK: Per topic

    /// The number of offsets that a promotion leaves behind.
    func count(in topic: MirroredTopic) -> Int64 {
        topic.partitions.compactMap { findings[$0] }.filter { $0.cause > .expired }
            .flatMap(\.offsets).map { $0.upperBound - $0.lowerBound }.saturatedSum
    }

    func worst(in topic: MirroredTopic) -> (id: TopicPartition, finding: Finding)? {
        topic.partitions.compactMap { id in findings[id].map { (id, $0) } }
            .max { $0.1.cause < $1.1.cause }
    }

    /// `remedy` is for absent records.
    func difference(of topic: MirroredTopic, remedy: String = "") -> Difference? {
        guard let (id, finding) = worst(in: topic) else { return nil }
        let detail = "\(id) lacks \(finding.offsets.text), which the source has"
        switch finding.cause {
        case .unwanted: return nil
        case .expired:
            let clause = "\(detail) beyond the topic's retention"
            return Difference(.records, id.topic, .differs, .decision, clause)
        case .hidden:
            let clause = "\(detail) again; they are hidden here, and return while it is copied"
            return Difference(.records, id.topic, .loses, .waiting, clause)
        case .absent:
            return Difference(.records, id.topic, .loses, .decision, detail, remedy: remedy)
        }
    }
}

extension [Range<Offset>] {
    /// As in "offsets 3 to 7, 10 to 12".
    var text: String {
        "offsets "
            + map { "\($0.lowerBound) to \($0.upperBound - 1)" }.abridged(to: 3)
            .joined(separator: ", ")
    }
}
