import Admin
import Broker
import Bytes
import ClusterMetadata
import Iceberg
import KafkaHistory
import KafkaProtocol
import NodeCore
import Operations
import Platform
import Tables

/// Compares the tables of a cluster without faults with its topics, and with the ledger.
struct TableAudit {
    private typealias Row = TableFiles.Row

    private let site: SwarmSite
    private let tables: SwarmTables

    private var files: TableFiles { tables.watch.files }
    private var ledger: SwarmLedger { site.swarm.ledger }

    /// `nil` in a run without tables.
    init?(of site: SwarmSite) {
        guard let tables = site.tables else { return nil }
        (self.site, self.tables) = (site, tables)
    }

    /// The producer must be stalled.
    func check() async throws(Abandoned) {
        try await tables.endRound()
        let client = SwarmClient("auditor", of: site)
        defer { client.close() }
        for topic in site.plan.topics {
            try await site.eventually(.tableDiffers) {
                await flaw(ofTableOf: topic, client).map { "the table of \(topic): \($0)" }
            }
        }
        try await site.eventually(.objectLeaked, leftover)
    }

    private func flaw(ofTableOf name: String, _ client: SwarmClient) async -> String? {
        let image = site.choose(site.world.nodes).image
        guard let topic = image.topic(name), let table = image.tables.live(of: topic.id),
            let head = table.progress.head
        else { return "it has no version" }
        let rows: [Row]
        do { rows = try files.rows(of: table.folder, at: head.number) } catch { return "\(error)" }
        guard rows.count == table.progress.totals.rows else {
            return "it has \(rows.count) rows, and counts \(table.progress.totals.rows)"
        }
        if let flaw = rows.lazy.compactMap({ flaw(of: $0, in: name) }).first { return flaw }
        for partition in site.plan.partitions(of: name) {
            let own = rows.filter { $0.partition == partition.partition }
            let flaw =
                await compare(own, of: table, withLogOf: partition, client)
                ?? compareWithLedger(own, of: table, partition)
            if let flaw {
                return "\(flaw); it is at \(table.progress.positions), \(table.progress.gaps)"
            }
        }
        if let flaw = await flaw(ofGapsOf: table) { return flaw }
        if !rows.isEmpty { SwarmFeature.table.mark.hit() }
        return nil
    }

    /// A row must be a record that was sent to its place, and not aborted.
    private func flaw(of row: Row, in topic: String) -> String? {
        guard let entry = row.record.id.flatMap({ ledger.entries[$0] }),
            entry.partition == TopicPartition(topic: topic, partition: row.partition),
            entry.offset == row.offset || entry.offset < 0,
            row.record.key ?? [] == Array(entry.key.utf8),
            row.record.value?.dropFirst(5) == site.swarm.value(of: entry)?.array.dropFirst(5)
        else { return "no record was sent as the row at \(row.offset) of \(row.partition) has it" }
        return entry.state == .aborted ? "it has the aborted \(entry)" : nil
    }

    private func compare(
        _ rows: [Row],
        of table: TopicTable,
        withLogOf partition: TopicPartition,
        _ client: SwarmClient
    ) async -> String? {
        guard let start = await client.offset(.earliest, of: partition),
            let end = await client.offset(.latest, of: partition)
        else { return "\(partition) lists no offsets" }
        let position = table.progress[partition.partition].next.rawValue
        guard position == end else { return "\(partition) ends at \(end)" }
        var (log, next) = ([Int64: SwarmClient.Content](), start)
        while next < end {
            guard case .fetched(let fetched) = await client.fetch(partition, from: next, wait: 300),
                fetched.next > next
            else { return "\(partition) cannot be read from \(next) to \(end)" }
            log.merge(fetched.contents) { $1 }
            next = fetched.next
        }
        let byOffset = Dictionary(grouping: rows, by: \.offset)
        for (offset, record) in log.sorted(by: { $0.key < $1.key })
        where byOffset[offset]?.contains(where: { $0.record == record }) != true {
            return "it lacks the record at \(offset) of \(partition)"
        }
        for (offset, rows) in byOffset.sorted(by: { $0.key < $1.key })
        where !table.hasGap(at: offset, of: partition, cause: .diverged) {
            guard rows.count == 1 else { return "it has \(offset) of \(partition) twice" }
            guard log[offset] == nil, offset >= start else { continue }
            let entry = rows[0].record.id.flatMap { ledger.entries[$0] }
            let isCompacted =
                partition.topic == SwarmPlan.changelog || site.plan.has(.enableCompaction)
            if offset >= end || !isCompacted || entry?.mayBeCompacted != true {
                return "\(partition) lacks its row at \(offset)"
            }
        }
        return nil
    }

    /// The records that the log no longer has must be rows too, unless a gap or the table's start
    /// excludes them for a reason.
    private func compareWithLedger(
        _ rows: [Row],
        of table: TopicTable,
        _ partition: TopicPartition
    ) -> String? {
        let ids = Set(rows.compactMap(\.record.id))
        // A loss that the ledger excuses is a deletion, unless the log may never have had the record.
        let hadAll = site.isPrimary && !tables.mayHaveDiverged
        let missing = ledger.entries.values.filter {
            $0.partition == partition && $0.topicID == table.topicID && !ids.contains($0.id)
                && ($0.state == .acknowledged
                    || hadAll && $0.state == .lost && !$0.isTransactional && $0.offset >= 0)
        }
        let position = table.progress[partition.partition]
        // A mirror never gets what its source has removed first.
        for entry in missing.sorted(by: { $0.id < $1.id })
        where site.isPrimary || !SwarmLedger.mayHaveExpired(entry, at: site.now) {
            guard
                entry.offset < position.first.rawValue
                    || entry.offset < position.compactedEnd.rawValue && entry.mayBeCompacted
                    || table.hasGap(at: entry.offset, of: partition, cause: .deleted)
            else { return "it lacks \(entry), without a gap" }
            guard tables.mayLack(recordOf: partition.topic, sentAt: entry.time) else {
                return "\(entry) was removed before the table had it"
            }
        }
        return nil
    }

    private func flaw(ofGapsOf table: TopicTable) async -> String? {
        let gaps = table.progress.gaps
        for gap in gaps {
            let hasCause =
                gap.cause == .diverged
                ? tables.mayHaveDiverged : tables.mayLack(recordOf: table.topic, sentAt: 0)
            if !hasCause { return "nothing explains that \(gap.sentence)" }
        }
        // The health names a gap for a week.
        let since = site.client.loop.clock.wallMilliseconds - 6 * 86_400_000
        guard gaps.contains(where: { $0.time.rawValue > since }) else { return nil }
        let isNamed = await site.readHealth()?.warnings.contains {
            guard case .condition(_, "table_gap", _, let topic) = $0 else { return false }
            return topic == table.topic
        }
        guard isNamed == true else { return "the health names none of \(gaps)" }
        for gap in gaps {
            (gap.cause == .diverged ? CoverageMark.tableDivergenceNamed : .tableGapNamed).hit()
        }
        return nil
    }

    /// Names a file that no version needs, once the grace time and the older points have passed.
    private func leftover() -> String? {
        let image = site.choose(site.world.nodes).image
        var keys = files.keys
        for table in image.tables.all where table.keepsRows {
            guard let head = TopicTables(image).publishedHead(of: table),
                image.topic(table.topicID)?.writesTable == true, mayExpire(head.time),
                table.progress.rolledBackAt.map(mayExpire) ?? true
            else {
                keys = keys.filter { !$0.hasPrefix(table.folder + "/") }
                continue
            }
            keys.subtract((try? files.needed(by: head, in: table.folder)) ?? [])
            keys.remove("\(table.folder)/\(PublishedMetadata.key(ofVersion: head.number))")
            keys.remove("\(table.folder)/\(PublishedMetadata.hintKey)")
            // A commit that a restore has interrupted looks like one that is under way, until the next.
            guard image.restore != nil else { continue }
            keys = keys.filter {
                !$0.hasPrefix(table.folder + "/")
                    || TableFile(path: String($0.dropFirst(table.folder.count + 1)))?.version
                        != head.number + 1
            }
        }
        // Only a purge of its topic finds a table that a restore has forgotten.
        if TopicTables(image).mayHaveForgottenTables {
            keys = keys.filter { image.tables[String($0.prefix { $0 != "/" })] != nil }
        }
        return keys.min().map { "\($0) is an orphan, of \(keys.count)" }
    }

    /// After a clock has jumped, the grace time since a commit or a restore may not pass within the run.
    private func mayExpire(_ time: ClusterTime) -> Bool {
        site.world.nodes.compactMap(\.node?.admin.clusterClock).allSatisfy {
            $0.mayExpire && $0.now - time > -ClusterClock.precision
        }
    }
}

extension TopicTable {
    fileprivate func hasGap(
        at offset: Int64,
        of partition: TopicPartition,
        cause: TableGap.Cause
    ) -> Bool {
        progress.gaps.contains {
            $0.partition == partition.partition && $0.cause == cause
                && $0.start.rawValue <= offset && offset < $0.end.rawValue
        }
    }
}

extension SwarmLedger.Entry {
    fileprivate var mayBeCompacted: Bool { isSuperseded || isTombstone }
}
