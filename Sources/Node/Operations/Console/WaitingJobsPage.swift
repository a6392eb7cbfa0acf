import Admin
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Security
import ShareDelivery

/// A share group's waiting jobs: the first of each partition, with their keys if the caller may
/// read the topic.
struct WaitingJobsPage {
    private struct Found: Sendable {
        let id: TopicPartition
        var jobs: [WaitingJob] = []
        var keys: [Offset: JSONValue] = [:]
        var errors: [String] = []
    }

    private static let maxPartitions = 32

    let client: ConsoleContext

    func list(_ parameters: ConsoleParameters) async throws(ConsoleError) -> JSONValue {
        let limit = try parameters.integer("limit", in: 1...WaitingJobsCall.maxJobs, default: 50)
        let group = try await GroupPages(client: client).find(parameters.text("id"))
        guard group.summary.type == .share else {
            throw ConsoleError(400, "only a share group has waiting jobs")
        }
        guard client.image.featureLevel >= .level4 else {
            throw ConsoleError(
                409,
                "listing waiting jobs needs feature level 4; finish the upgrade"
            )
        }
        let partitions = try selected(by: parameters, of: group)
        let unknown = partitions.filter { $0.share == nil }.prefix(Self.maxPartitions).map {
            Found(id: $0.id, errors: ["its leader did not respond"])
        }
        let asked = await client.concurrently(Self.divide(limit, among: partitions)) {
            try await jobs(of: group.summary.id, in: $0.id, limit: $0.limit)
        }
        var found = asked.map { item, result in
            switch result {
            case .success(let jobs): Found(id: item.id, jobs: jobs)
            case .failure(let error): Found(id: item.id, errors: [error.message])
            }
        }
        await addKeys(to: &found)
        let errors = (found + unknown).flatMap { one in
            one.errors.map { JSONValue.object(Self.members(one.id) + [("message", .string($0))]) }
        }
        return .object([
            "jobs": .array(found.flatMap(Self.json)), ReleasedKey.errors: .array(errors),
            "total": .optional(partitions.total { $0.share?.summary.waiting }),
        ])
    }

    private func selected(
        by parameters: ConsoleParameters,
        of group: GroupLag
    ) throws(ConsoleError) -> [PartitionLag] {
        guard parameters.has("topic") || parameters.has("partition") else {
            return group.partitions
        }
        let topic = try client.topic(parameters.text("topic"), for: .describe, .offsetFetch)
        let all = group.partitions.filter { $0.id.topic == topic.name }
        guard parameters.has("partition") else { return all }
        let index = Int32(try parameters.integer("partition", in: 0...Int(Int32.max)))
        try topic.require(partitions: [index])
        return all.filter { $0.id.partition == index }
    }

    /// Divides `limit` equally among the partitions with the most waiting jobs; an unused share
    /// goes to the others.
    private static func divide(
        _ limit: Int,
        among partitions: [PartitionLag]
    ) -> [(id: TopicPartition, limit: Int)] {
        let fullest = partitions.map { (id: $0.id, waiting: Int($0.share?.summary.waiting ?? 0)) }
            .filter { $0.waiting > 0 }.sorted { $0.waiting > $1.waiting }
            .prefix(min(limit, maxPartitions))
        var left = limit
        let parts = fullest.enumerated().reversed().map { index, partition in
            let part = min(partition.waiting, left / (index + 1))
            left -= part
            return (id: partition.id, limit: part)
        }
        return parts.sorted { ($0.id.topic, $0.id.partition) < ($1.id.topic, $1.id.partition) }
    }

    private func jobs(
        of group: String,
        in id: TopicPartition,
        limit: Int
    ) async throws -> [WaitingJob] {
        guard let partition = client.image.topic(id.topic)?.partitions[checked: id.partition],
            let leader = client.sources.metadata.leadership(of: partition, in: client.image)?.leader
        else { throw ConsoleError(503, "the partition has no leader; retry") }
        let request = WaitingJobsCall.Request(
            group: group,
            groupID: partition.groupID,
            limit: limit
        )
        let response =
            leader == client.cluster.nodeID
            ? await client.sources.shares.waitingJobs.respond(to: request)
            : try await client.send(WaitingJobsCall.call, request, to: leader)
        try ConsoleError.check(response.error.rawValue)
        return response.jobs
    }

    /// Reads the jobs' keys, one topic after another, within the timeout of one scan.
    private func addKeys(to found: inout [Found]) async {
        guard client.mayTouchData else { return }
        let deadline = client.cluster.loop.clock.monotonic + RecordsPage.timeout
        let listed = found.indices.filter { !found[$0].jobs.isEmpty }
        let byTopic = Dictionary(grouping: listed) { found[$0].id.topic }
        for (name, indices) in byTopic.sorted(by: { $0.key < $1.key }) {
            guard client.access(.fetch).allows(.read, on: .topic(name)),
                let topic = client.image.topic(name)
            else { continue }
            var scan = RecordScan(limit: .max, maxBytes: 256)
            scan.partitions = indices.map {
                RecordScan.Partition(found[$0].id.partition, at: found[$0].jobs.map(\.offset))
            }
            scan = await RecordFetcher(client: client, topic: topic, isReadCommitted: false)
                .complete(scan, until: deadline)
            for (index, read) in zip(indices, scan.partitions) {
                for match in read.matches { found[index].keys[match.offset] = match.json["key"] }
                found[index].errors += scan.errors.filter { $0.partition == read.index }
                    .map { "keys are missing: \($0.message)" }
            }
        }
    }

    private static func members(_ id: TopicPartition) -> [(name: String, value: JSONValue)] {
        [("topic", .string(id.topic)), ("partition", .integer(id.partition))]
    }

    private static func json(of found: Found) -> [JSONValue] {
        found.jobs.map { job in
            let reason =
                switch job.reason {
                case .delay: "delay"
                case .backoff: "backoff"
                case .key: "key"
                }
            var members = members(found.id)
            members += [
                ("offset", .offset(job.offset)), ("reason", .string(reason)),
                ("due_ms", .optional(job.due?.rawValue)), ("deliveries", .integer(job.deliveries)),
            ]
            if let key = found.keys[job.offset] { members.append(("key", key)) }
            return .object(members)
        }
    }
}
