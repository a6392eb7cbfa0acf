import Broker
import BucketReplication
import Bytes
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import KafkaWire
import ObjectStorage
import Platform
import Simulator

/// A steady load on a cluster that has nothing else to do: first without faults, and then with one
/// of the store.
///
/// Only here do the bytes between racks, an election or a client's error have no other explanation.
final class BucketReplicationProbe: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    /// Bytes between racks: by the nodes' metrics, and by the network.
    private struct Traffic {
        var bucket = 0, direct = 0, fallback = 0, network = 0
    }

    private static let name = "scratch-probe"
    private static let partitions = 2
    private static let pace = Int64.milliseconds(50)
    /// More than a window, a PUT and a GET may take together.
    private static let timeout: Int32 = 4_000

    private let replication: SwarmBucketReplication
    private let site: SwarmSite
    /// Several, so that the load goes on while batches wait for the store.
    private let producers: [UndoRequests]
    private var ledger = UndoLedger(id: .zero, partitions: partitions)
    private var sentBatches = 0
    private var openBatches = 0
    private var mustStayInSync = false
    /// The bytes of the values, once for each follower in another rack.
    private var crossingBytes = 0

    private var world: ClusterWorld { site.world }

    init(_ replication: SwarmBucketReplication, at site: SwarmSite) {
        (self.replication, self.site) = (replication, site)
        producers = (0..<8).map { UndoRequests("probe-\($0)", in: site.world) }
    }

    /// Takes less than the ten seconds for which a new leader stays.
    func play() async throws(Abandoned) {
        try await setBalancer(isOn: false)
        let topic = try await create()
        let elections = terms
        // A node holds nothing back until it has seen a load.
        await send(to: topic, batches: 8, of: 8)
        // A first leader assumes that all replicas are in sync, and then drops one whose node has only
        // just started. The store can drop none so early, since the others have a grace period.
        try await site.eventually { outOfSync }
        mustStayInSync = true
        try await checkWithoutFaults(topic)
        try await checkWithFault(topic)
        if terms != elections {
            throw site.fail(.storeDisturbed, "the terms went from \(elections) to \(terms)")
        }
        try await checkReplicas(of: topic)
        for producer in producers { producer.client.closeAll() }
        try await site.delete(topic)
        try await setBalancer(isOn: true)
    }

    private func setBalancer(isOn: Bool) async throws(Abandoned) {
        guard site.balancer != nil else { return }
        try await site.eventually {
            await site.configure(.broker, "", [("auto.balance.enable", isOn ? nil : "false")])
                ? nil : "the balancer is not switched"
        }
    }

    private func create() async throws(Abandoned) -> UndoRequests.Topic {
        let configs = replication.configs + [("undo.enable", "false")]
        await site.requests.create(Self.name, partitions: Self.partitions, configs: configs)
        try await site.eventually { outOfSync ?? unconfirmedPrefix }
        return try await site.obtain("listing \(Self.name)") { await site.topic(Self.name) }
    }

    // MARK: The load

    /// Does not wait for the responses.
    private func send(to topic: UndoRequests.Topic, batches: Int, of records: Int) async {
        for number in sentBatches..<sentBatches + batches {
            openBatches += 1
            Task(executorPreference: site.client.loop) {
                await self.produce(number, of: records, to: topic)
                self.openBatches -= 1
            }
            await rest()
        }
        sentBatches += batches
    }

    private func rest() async {
        await site.client.loop.sleep(nanoseconds: Self.pace)
        if mustStayInSync, let outOfSync { world.report(.storeDisturbed, outOfSync) }
    }

    private func produce(_ number: Int, of records: Int, to topic: UndoRequests.Topic) async {
        let (producer, partition) = (producers[number % producers.count], number % Self.partitions)
        let names = (0..<records).map { "probe-\(number)-\($0)" }
        let offset = await producer.produce(names, to: partition, of: topic, within: Self.timeout)
        guard let offset else {
            return world.report(.storeDisturbed, "batch \(number) of the probe is not acknowledged")
        }
        ledger.acknowledge(names, in: partition, at: offset)
        let home = replication.plan.rack(of: topic.leaders[partition])
        let followers = topic.replicas[partition].count { replication.plan.rack(of: $0) != home }
        crossingBytes += followers * names.reduce(0) { $0 + UndoLedger.value(named: $1).count }
    }

    /// A follower in the leader's rack lets a batch commit while the others wait for its window.
    private func awaitFollowers() async {
        while openBatches > 0 { await rest() }
        let window = replication.plan.settings.windowMilliseconds.inNanoseconds.rawValue
        for _ in 0...window / Self.pace + 2 { await rest() }
    }

    // MARK: The checks

    private func checkWithoutFaults(_ topic: UndoRequests.Topic) async throws(Abandoned) {
        await awaitFollowers()
        let before = traffic
        crossingBytes = 0
        await send(to: topic, batches: 16, of: 100)
        await awaitFollowers()
        let now = traffic
        let (bucket, network) = (now.bucket - before.bucket, now.network - before.network)
        let direct = now.direct - before.direct
        let figures =
            "of \(crossingBytes) bytes, \(bucket) went through the bucket, \(network) through the"
            + " network, \(direct) were sent directly and \(now.fallback) fell back"
        world.narrate(figures)
        // A batch has 9 % more than its values. Heartbeats are most of the network's bytes. Tiering
        // adds entries that are too small for an object; a batch that is sent twice is 3 % or more.
        guard now.fallback == 0, 100 * direct < bucket, 5 * network < bucket,
            (crossingBytes...crossingBytes * 9 / 8).contains(bucket),
            await replication.healthNamesFallback() == false
        else { throw site.fail(.needlessTraffic, "without faults, " + figures) }
    }

    private func checkWithFault(_ topic: UndoRequests.Topic) async throws(Abandoned) {
        guard let fault = replication.objects.strike(world.faults) else { return }
        site.injectors.last?.count(fault)
        // The warning lasts for two pauses, which are short here.
        var isNamed = false
        func readHealth() async {
            if !isNamed { isNamed = await replication.healthNamesFallback() == true }
        }
        for _ in 0..<12 {
            await send(to: topic, batches: 5, of: 4)
            await readHealth()
        }
        while openBatches > 0 {
            await rest()
            await readHealth()
        }
        replication.objects.heal()
        let bytes = traffic.fallback
        await readHealth()
        if isNamed { return CoverageMark.fallbackNamed.hit() }
        if bytes > 0 {
            throw site.fail(.wrongResponse, "the health omits a fallback of \(bytes) bytes")
        }
    }

    private func checkReplicas(of topic: UndoRequests.Topic) async throws(Abandoned) {
        for (partition, replicas) in topic.replicas.enumerated() {
            for node in replicas {
                try await site.eventually(.replicasDiffer) {
                    let found = await site.requests.read(partition, of: topic, on: node)?.names
                    return found == ledger.records[partition]
                        ? nil : "node \(node) lacks records of \(topic.topicPartition(partition))"
                }
            }
        }
    }

    // MARK: What the cluster shows

    /// Of the metadata's group and the topic's.
    private var terms: [UInt64?] {
        let groups = world.nodes[0].image.topic(Self.name)?.partitions.map(\.groupID) ?? []
        return ([0] + groups).map(world.newestTerm(of:))
    }

    private var outOfSync: String? {
        for node in world.nodes {
            guard let topic = node.image.topic(Self.name) else { return "no topic \(Self.name)" }
            for part in topic.partitions where part.leadership.inSync.count < part.replicas.count {
                return "of \(part.replicas), only \(part.leadership.inSync) are in sync"
            }
        }
        return nil
    }

    /// A node of a new cluster sends its batches directly until it knows the prefix as its own.
    private var unconfirmedPrefix: String? {
        world.nodes.first { $0.node?.bucket?.ownership.isConfirmed == false }
            .map { "node \($0.id) has not confirmed the bucket's prefix" }
    }

    private var traffic: Traffic {
        var sum = Traffic()
        for node in world.nodes {
            let lines = node.node?.metrics.prometheusText().split(separator: "\n") ?? []
            func bytes(_ path: String) -> Int {
                let name = "chronik_bucket_replication_bytes_total{path=\"\(path)\"} "
                let value = lines.first { $0.hasPrefix(name) }?.dropFirst(name.count)
                if let bytes = value.flatMap({ Int($0) }) { return bytes }
                world.report(.wrongResponse, "node \(node.id) lacks the metric \(name)")
                return 0
            }
            sum.bucket += bytes("bucket")
            sum.direct += bytes("direct")
            sum.fallback += bytes("fallback")
            for other in world.nodes
            where replication.plan.rack(of: other.id) != replication.plan.rack(of: node.id) {
                sum.network += world.simulation.network.sentBytes(from: node.host, to: other.host)
            }
        }
        return sum
    }
}
