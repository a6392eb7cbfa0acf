import JSONParsing
import KafkaHistory
import Platform

/// A worker of the queue over HTTP: it accepts, releases and rejects jobs, renews their locks,
/// outlasts them, crashes, and repeats acknowledgements.
struct SwarmHTTPWorker: SwarmProcess {
    private enum Outcome: String, CaseIterable {
        case accept, release, reject, renew
    }

    private struct Delivery {
        let job: AcceptedJobs.Job
        let receipt: String
        let askedAt: Int64
    }

    private static let path = "/queues/\(SwarmPlan.shareGroup)"

    let http: SwarmHTTPClient

    private var site: SwarmSite { http.site }
    private var swarm: Swarm { site.swarm }

    func step(isStalled: Bool) async {
        guard !isStalled, case let (deliveries, lock) = await receive(), !deliveries.isEmpty else {
            return
        }
        switch site.client.generator.below(12) {
        case 0: return site.world.narrate("\(http.name) crashes with \(deliveries.map(\.job.id))")
        case 1, 2: await site.client.pause(upTo: 2 * lock)
        case 3:
            for _ in 0..<2 {
                await site.client.pause(upTo: lock)
                await acknowledge(deliveries, as: .renew)
            }
        default: await site.client.pause(upTo: .milliseconds(200))
        }
        let outcomes = Dictionary(grouping: deliveries) { delivery -> Outcome in
            delivery.job.id % 13 == 0 ? .reject : site.chance(oneIn: 10) ? .release : .accept
        }
        for delivery in outcomes[.accept] ?? [] {
            swarm.ledger.deliver(delivery.job.id, to: SwarmPlan.shareGroup)
        }
        for outcome in Outcome.allCases { await acknowledge(outcomes[outcome] ?? [], as: outcome) }
    }

    func close() {}

    /// The jobs, and the nanoseconds of their lock.
    private func receive() async -> ([Delivery], lock: Int64) {
        let body = JSONValue.object([
            "topic": .string(site.choose(site.plan.topics)),
            "max_records": .integer(site.choose([1, 3, 50])),
            "timeout": .integer(site.choose([0, 300, 1_500])),
        ])
        let askedAt = site.now
        // A node refuses a mirror's jobs until it has learned of the promotion.
        let expected: Set<Int> = site.plan.has(.link) ? [404, 409] : [404]
        let response = await http.send("POST", Self.path + "/receive", body, expecting: expected)
        let records = response?.json["records"]?.arrayValue ?? []
        let deliveries = records.compactMap { record -> Delivery? in
            guard let id = SwarmHTTPClient.id(of: record),
                let offset = record["offset"]?.integerValue,
                let receipt = record["receipt"]?.stringValue
            else {
                site.world.report(.wrongResponse, "\(http.name) gets the job \(record.text)")
                return nil
            }
            let job = AcceptedJobs.Job(id: id, offset: offset)
            site.checkCommitted(job: id, gotBy: http.name)
            site.checkNotAccepted(job, askedAt: askedAt, by: http.name)
            site.world.counts.deliveries += 1
            return Delivery(job: job, receipt: receipt, askedAt: askedAt)
        }
        if !deliveries.isEmpty {
            site.world.onNarrate?("\(http.name) gets \(deliveries.map(\.job.id))")
        }
        return (deliveries, .milliseconds(records.first?["lock_ms"]?.integerValue ?? 0))
    }

    /// Repeats a request that may have failed, and at times one that has not.
    private func acknowledge(_ deliveries: [Delivery], as outcome: Outcome) async {
        let body = JSONValue.object([
            "receipts": .array(deliveries.map { .string($0.receipt) }),
            "type": .string(outcome.rawValue),
        ])
        for attempt in 0..<3 where !deliveries.isEmpty {
            if attempt > 0 { CoverageMark.httpAcknowledgementRepeated.hit() }
            let response = await http.send(
                "POST",
                Self.path + "/acknowledge",
                body,
                expecting: [409]
            )
            if let response { note(response, to: deliveries, as: outcome) }
            guard response?.status ?? 503 == 503 || site.chance(oneIn: 10) else { return }
            await site.client.pause(upTo: .milliseconds(300))
        }
    }

    /// Status 200 confirms all jobs, and another status those that its list of failures omits.
    private func note(
        _ response: SwarmHTTPClient.Response,
        to deliveries: [Delivery],
        as outcome: Outcome
    ) {
        if response.status == 409 { CoverageMark.httpLockEnded.hit() }
        if response.status == 200, outcome == .renew { CoverageMark.httpLockRenewed.hit() }
        let failures = response.status == 200 ? [] : response.json["failures"]?.arrayValue
        guard outcome == .accept, let failed = failures?.map({ $0["receipt"]?.stringValue }) else {
            return
        }
        for delivery in deliveries where !failed.contains(delivery.receipt) {
            let (job, askedAt) = (delivery.job, delivery.askedAt)
            if swarm.accepted.judges(deliveryAskedAt: askedAt) {
                CoverageMark.httpJobAccepted.hit()
            }
            if let flaw = swarm.accepted.confirm(
                job,
                by: delivery.receipt,
                askedAt: askedAt,
                at: site.now
            ) {
                site.world.report(.settledRecordDelivered, "\(http.name): \(flaw)")
            }
        }
    }
}
