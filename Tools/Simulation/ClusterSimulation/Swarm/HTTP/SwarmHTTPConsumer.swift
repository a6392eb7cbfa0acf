import JSONParsing
import KafkaHistory
import KafkaProtocol
import Platform

/// A consumer of Confluent's version 2, which commits late.
///
/// After a request without a clear result it replaces its instance, whose position may have passed
/// records that it has not got.
struct SwarmHTTPConsumer: SwarmProcess {
    private static let group = SwarmPlan.httpGroup

    private let http: SwarmHTTPClient
    /// The path of the instance that may exist.
    private var instance: String?
    private var isSubscribed = false

    private var site: SwarmSite { http.site }
    private var swarm: Swarm { site.swarm }

    init(http: SwarmHTTPClient) { self.http = http }

    mutating func step(isStalled: Bool) async {
        deliverTombstones()
        if !isSubscribed { await subscribe() }
        guard !isStalled, isSubscribed, let instance else { return }
        if site.chance(oneIn: 2) {
            let response = await http.send("POST", instance + "/offsets", expecting: [404, 409])
            // A commit that is still under way would cover the records of the next response.
            isSubscribed = [200, 409].contains(response?.status)
            guard isSubscribed else { return }
            if response?.status == 200 {
                CoverageMark.httpOffsetsCommitted.hit()
                site.world.counts.commits += 1
            }
        }
        let wait = [(name: "timeout", value: "\(site.choose([0, 300, 1_500]))")]
        let response = await http.send("GET", instance + "/records", query: wait, expecting: [404])
        isSubscribed = response?.status == 200
        for record in response?.json.arrayValue ?? [] { take(record) }
    }

    /// An instance stays in its group for minutes unless it is deleted, or its node ends.
    mutating func close() async {
        while let path = instance, site.world.nodes.contains(where: \.isRunning) {
            let status = await http.send("DELETE", path, expecting: [404])?.status
            if status == 204 || status == 404 { break }
            await site.client.pause(upTo: .milliseconds(200))
        }
        instance = nil
    }

    private mutating func subscribe() async {
        await close()
        let name = "reader-\(site.now)"
        let path = "/consumers/\(Self.group)/instances/\(name)"
        instance = path
        let settings = JSONValue.object([
            "name": .string(name), "auto.offset.reset": .string("earliest"),
            "auto.commit.enable": .string("false"),
        ])
        guard await http.send("POST", "/consumers/\(Self.group)", settings)?.status == 200 else {
            return
        }
        let topics = JSONValue.object(["topics": .array(site.plan.topics.map { .string($0) })])
        let response = await http.send("POST", path + "/subscription", topics, expecting: [404])
        isSubscribed = response?.status == 204
    }

    private func take(_ record: ExactJSON) {
        site.world.counts.polled += 1
        if let id = SwarmHTTPClient.id(of: record) {
            site.checkCommitted(id, gotBy: http.name)
            swarm.ledger.deliver(id, to: Self.group)
        } else if record["topic"]?.stringValue == SwarmPlan.changelog,
            let offset = record["offset"]?.integerValue
        {
            swarm.tombstonesOverHTTP[offset] = site.now
        } else {
            site.world.report(.wrongResponse, "\(http.name) gets the record \(record.text)")
        }
    }

    /// Only its offset names a tombstone here, and its producer may learn that offset later.
    private func deliverTombstones() {
        guard !swarm.tombstonesOverHTTP.isEmpty else { return }
        let seen = swarm.ledger.entries.values.filter {
            $0.isTombstone && swarm.tombstonesOverHTTP[$0.offset] ?? .min >= $0.time
        }
        for entry in seen { swarm.ledger.deliver(entry.id, to: Self.group) }
        swarm.tombstonesOverHTTP = swarm.tombstonesOverHTTP.filter { site.now - $1 < SwarmPlan.day }
    }
}
