import Broker
import Bytes
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import LogStorage
import NodeCore
import Operations
import Platform
import Simulator

/// Compares a cluster without faults with the ledger, as a new client would see it.
struct SwarmAudit {
    private let site: SwarmSite

    private var swarm: Swarm { site.swarm }

    init(of site: SwarmSite) { self.site = site }

    /// The producer must be stalled, and all groups running.
    func checkDelivered() async throws(Abandoned) {
        try await site.eventually(.unseenRecords) {
            guard swarm.ledger.firstUndelivered(at: site.now) != nil else { return nil }
            await site.client.loop.sleep(nanoseconds: .milliseconds(300))
            await site.readHealth()
            try? await readDeadLetters()
            return swarm.ledger.firstUndelivered(at: site.now)
        }
    }

    /// The producer must be stalled.
    func checkStored() async throws(Abandoned) {
        let found = try await read(site.plan.topics)
        try await site.eventually(.acknowledgedRecordLost) {
            guard swarm.ledger.firstMissing(in: found, at: site.now) != nil else { return nil }
            await site.readHealth()
            return swarm.ledger.firstMissing(in: found, at: site.now)
        }
        let isCompacted = swarm.ledger.entries.values.contains {
            $0.partition.topic == SwarmPlan.changelog && $0.state == .acknowledged
                && found[$0.id] == nil
        }
        if isCompacted { SwarmFeature.compaction.mark.hit() }
        if CoverageMark.uploadCommitted.count > 0 { SwarmFeature.tiering.mark.hit() }
        try await SwarmSchemas(site: site).check()
    }

    /// Every replica must have the acknowledged records from its start on, in intact batches.
    func checkReplicas() async throws(Abandoned) {
        let client = SwarmClient("auditor", of: site)
        defer { client.close() }
        for partition in site.plan.topics.flatMap(site.plan.partitions(of:)) {
            try await site.eventually(.replicasDiffer) {
                guard let topic = await site.topic(partition.topic) else { return "no topic" }
                for node in topic.replicas[Int(partition.partition)] {
                    guard let flaw = await flaw(of: partition, on: node, client) else { continue }
                    return "\(partition) on node \(node) \(flaw)"
                }
                return nil
            }
        }
    }

    private func flaw(
        of partition: TopicPartition,
        on node: Int32,
        _ client: SwarmClient
    ) async -> String? {
        // A replica that its node has trimmed responds only from its own start on.
        let admin = site.world.nodes[Int(node) - 1].node?.admin
        let start = await admin?.storageOfReplicas()[partition]?.start.rawValue ?? 0
        guard
            let held = await ReplicaView.batches(
                client.requests.client,
                node,
                partition,
                from: start
            )
        else { return "cannot be read" }
        var ids: [Int64: Int] = [:]
        for record in held.batches.flatMap(client.decode).flatMap(\.records) {
            ids[record.offset.rawValue] = SwarmClient.id(of: record)
        }
        let missing = swarm.ledger.entries.values.filter {
            $0.partition == partition && $0.state == .acknowledged && $0.offset >= held.low
                && ids[$0.offset] != $0.id && !SwarmLedger.mayHaveExpired($0, at: site.now)
        }
        return missing.min { $0.id < $1.id }.map { "lacks \($0)" }
    }

    private func readDeadLetters() async throws(Abandoned) {
        for id in try await read(site.plan.deadLetterTopics).keys {
            swarm.ledger.deliver(id, to: SwarmPlan.shareGroup)
            swarm.copied.insert(id)
        }
    }

    /// The offsets of the committed records by id; the reader's position must reach each end.
    func read(_ topics: [String]) async throws(Abandoned) -> [Int: Int64] {
        let client = SwarmClient("auditor", of: site)
        defer { client.close() }
        var found: [Int: Int64] = [:]
        for partition in topics.flatMap(site.plan.partitions(of:)) {
            try await site.eventually(.unseenRecords) {
                await read(partition, with: client, into: &found)
            }
        }
        return found
    }

    private func read(
        _ partition: TopicPartition,
        with client: SwarmClient,
        into found: inout [Int: Int64]
    ) async -> String? {
        guard var next = await client.offset(.earliest, of: partition),
            let end = await client.offset(.latest, of: partition)
        else { return "\(partition) lists no offsets" }
        var position = next
        while next < end {
            guard case .fetched(let fetched) = await client.fetch(partition, from: next, wait: 300),
                fetched.next > next
            else { return "\(partition) cannot be read from \(next) to \(end)" }
            for record in fetched.records { found[record.id] = record.offset }
            for job in fetched.jobsWithoutCopy {
                noteLetter(ofJobAt: job.offset, in: job.partition)
            }
            (next, position) = (fetched.next, fetched.position ?? position)
        }
        return position >= end ? nil : "a reader of \(partition) stays at \(position) of \(end)"
    }

    /// A letter without the job's content counts only if the operator has turned copies off.
    private func noteLetter(ofJobAt offset: Int64, in partition: TopicPartition) {
        guard swarm.changedKeys.contains(SwarmPlan.copiesLettersKey) else { return }
        let jobs = swarm.ledger.entries.values.filter {
            $0.partition == partition && $0.offset == offset
        }
        for job in jobs { swarm.ledger.deliver(job.id, to: SwarmPlan.shareGroup) }
    }

    /// No file and no object may hold these records; a table keeps them unless it is erased too.
    func checkErased(_ ids: Set<Int>, inTables: Bool) async throws(Abandoned) {
        var holders: [Int: String] = [:]
        func search(_ bytes: [UInt8], of place: String) {
            guard inTables || !["tables/", "/data/tables/"].contains(where: place.hasPrefix)
            else { return }
            for id in UndoLedger.names(in: bytes).compactMap({ Int($0) }) { holders[id] = place }
        }
        for node in site.world.nodes {
            for path in node.disk.paths {
                search(node.disk.contents(path), of: "\(path) of \(node.host)")
            }
        }
        for (key, bytes) in site.store?.objects ?? [:] { search(bytes.array, of: key) }
        try await readDeadLetters()
        CoverageMark.erasureChecked.hit()
        for id in ids.subtracting(swarm.copied).sorted() {
            guard let place = holders[id] else { continue }
            throw site.fail(.purgedRecordKept, "\(place) holds record \(id)")
        }
    }
}
