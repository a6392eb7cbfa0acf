import Broker
import Bytes
import ClusterMetadata
import JSONParsing
import KafkaClient
import KafkaHistory
import KafkaProtocol
import KafkaWire
import Platform

/// Writes numbered records to every topic through both versions of the produce, and repeats nothing.
///
/// Status 200 acknowledges all records of a request, and another status those with an offset.
struct SwarmHTTPProducer: SwarmProcess {
    private typealias Entry = SwarmLedger.Entry
    private typealias Members = [(name: String, value: JSONValue)]

    /// The ledger takes a key's records to be in the order of their ids, so no other producer has these.
    private static let keys = (0..<12).map { "h\($0)" }

    let http: SwarmHTTPClient

    private var site: SwarmSite { http.site }
    private var swarm: Swarm { site.swarm }

    func step(isStalled: Bool) async {
        guard !isStalled else { return }
        let (topic, isV3) = (site.choose(site.plan.topics), site.chance(oneIn: 3))
        let namesPartitions = site.chance(oneIn: 2)
        let entries = (0..<(isV3 ? 1 : site.choose([1, 2, 5]))).map { _ in
            draw(in: topic, isV3: isV3, namesPartition: namesPartitions)
        }
        let records = entries.map { json(of: $0, isV3: isV3, namesPartition: namesPartitions) }
        let cluster = site.world.nodes.lazy.compactMap(\.node).first?.clusterID ?? "unknown"
        var topicIDs: Set<KafkaUUID> = []
        let response = await http.send(
            "POST",
            isV3 ? "/v3/clusters/\(cluster)/topics/\(topic)/records" : "/topics/\(topic)",
            isV3 ? records[0] : .object(["records": .array(records)]),
            expecting: [404, 413, 422]
        ) { topicIDs.formUnion(site.world.nodes.compactMap { $0.image.topic(topic)?.id }) }
        if let response, response.status != 200 { CoverageMark.httpProduceFailed.hit() }
        let places = isV3 ? response.map { [$0.json] } : response?.json["offsets"]?.arrayValue
        for (index, entry) in entries.enumerated() {
            let place = places?.dropFirst(index).first
            let offset = place?["offset"]?.integerValue
            // While two topics have the name, a response does not say which of them has the record.
            guard response?.status == 200 || offset != nil, topicIDs.count == 1,
                let topicID = topicIDs.first
            else {
                swarm.ledger.complete(entry.id, as: .sent)
                continue
            }
            let partition = place?[isV3 ? "partition_id" : "partition"]?.integerValue
            if let partition, partition != entry.partition.partition {
                site.world.report(.wrongResponse, "\(entry) went to partition \(partition)")
            }
            swarm.ledger.place(entry.id, at: offset ?? -1, inTopic: topicID)
            swarm.ledger.complete(entry.id, as: .acknowledged)
            site.world.counts.acknowledged += 1
            SwarmFeature.http.mark.hit()
        }
    }

    func close() {}

    private func draw(in topic: String, isV3: Bool, namesPartition: Bool) -> Entry {
        let (partitions, isCompacted) = (
            site.plan.partitions(of: topic), topic == SwarmPlan.changelog
        )
        // A compacted topic refuses a record without a key, and so fails requests without a fault.
        let key = isCompacted && site.chance(oneIn: 20) ? "" : site.choose(Self.keys)
        let hashed = Partitioner.partition(of: ByteSlice(key), among: Int32(partitions.count))
        let entry = Entry(
            id: swarm.ledger.nextID,
            partition: namesPartition ? site.choose(partitions) : partitions[Int(hashed)],
            topicID: .zero,
            key: key,
            // Version 2 has no headers, so only its value names a record.
            isTombstone: isCompacted && isV3 && site.chance(oneIn: 3),
            isTransactional: false,
            time: site.now
        )
        swarm.ledger.send(entry)
        return entry
    }

    private func json(of entry: Entry, isV3: Bool, namesPartition: Bool) -> JSONValue {
        func text(_ bytes: ByteSlice) -> JSONValue { .string(Base64.standard.encode(bytes.array)) }
        func part(_ bytes: ByteSlice) -> JSONValue {
            isV3 ? .object(["type": .string("BINARY"), "data": text(bytes)]) : text(bytes)
        }
        var members: Members = []
        if !entry.key.isEmpty { members.append(("key", part(ByteSlice(entry.key)))) }
        if let value = swarm.value(of: entry) { members.append(("value", part(value))) }
        if namesPartition {
            members.append(
                (isV3 ? "partition_id" : "partition", .integer(entry.partition.partition))
            )
        }
        guard isV3 else { return .object(members) }
        let header: Members = [
            ("name", .string(SwarmClient.idHeader)), ("value", text(ByteSlice("\(entry.id)"))),
        ]
        return .object(members + [("headers", .array([.object(header)]))])
    }
}
