import Admin
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeClient
import NodeCore
import Platform
import Security

/// Requeues one dead letter of a share group, or the oldest letters that are not requeued yet.
///
/// The plan's id holds the letters' end offsets, so letters that arrive before the confirmation
/// neither outdate the plan nor are sent unseen.
struct LetterRequeue: ConsoleChange {
    private enum Work {
        case one(DeadLetter, RequeueProgress)
        /// `whole` covers every partition up to its end.
        case oldest(Requeue.Survey, whole: [RequeueProgress])
    }

    private static let maxRecords = 10_000
    private static let maxBytes = 32 << 20
    /// Keeps the plan's id within a request's body.
    private static let maxPartitions = 64
    private static let surveyTimeout = Nanoseconds.seconds(2)
    private static let sendTimeout = Nanoseconds.seconds(5)

    private let group: String
    private let requests: RequeueRequests
    private let work: Work
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let group = try parameters.text("group").asWireString
        guard let name = try DeadLettersPage(client: client).topic(of: group) else {
            throw ConsoleError(409, "the group has no errors.deadletterqueue.topic.name")
        }
        let topic = try client.topic(name, for: .read, .fetch)
        let holder = Requeue.progressGroup(of: group)
        try client.require(.read, on: .group(holder), named: holder, for: .offsetCommit)
        let requests = RequeueRequests(client, topic: topic)
        let requeue = Requeue(group, skipsMissing: false, over: requests)
        do {
            work =
                parameters.has("offset") || parameters.has("partition")
                ? try await Self.one(parameters, of: topic, requeue)
                : try await Self.oldest(parameters, requeue, requests, client)
        } catch {
            throw ConsoleError(requeue: error)
        }
        (self.group, self.requests) = (group, requests)
        plan = try Self.plan(work, of: group, from: topic, client)
    }

    // MARK: The plan

    private static func one(
        _ parameters: ConsoleParameters,
        of topic: MetadataImage.Topic,
        _ requeue: Requeue
    ) async throws -> Work {
        let index = Int32(try parameters.integer("partition", in: 0...Int(Int32.max)))
        let offset = Int64(try parameters.integer("offset"))
        try topic.require(partitions: [index])
        let partition = TopicPartition(topic: topic.name, partition: index)
        let letter = try await requeue.letter(at: offset, of: partition)
        return .one(letter, try await requeue.progress(in: [partition]).only())
    }

    private static func oldest(
        _ parameters: ConsoleParameters,
        _ requeue: Requeue,
        _ requests: RequeueRequests,
        _ client: ConsoleContext
    ) async throws -> Work {
        let whole = try await requeue.progress(in: requests.partitions)
        var (chosen, factor) = (whole, 1)
        if let scope = try ChangePlan.confirmedScope(in: parameters) {
            let ends = try RecordsPage.offsets(in: scope, name: "plan_id")
            for index in chosen.indices {
                chosen[index].end(at: ends[chosen[index].partition.partition]?.rawValue ?? 0)
            }
            // The confirmed survey gets twice the budget, because it must get as far as the plan
            // did.
            factor = 2
        }
        chosen.removeAll(where: \.rest.isEmpty)
        requests.budget = .init(
            records: factor * maxRecords,
            bytes: factor * maxBytes,
            deadline: client.cluster.loop.clock.monotonic + Int64(factor) * surveyTimeout
        )
        let survey = try await requeue.survey(Array(chosen.prefix(maxPartitions)))
        return .oldest(survey, whole: whole)
    }

    private static func plan(
        _ work: Work,
        of group: String,
        from topic: MetadataImage.Topic,
        _ client: ConsoleContext
    ) throws(ConsoleError) -> ChangePlan {
        var warnings = [
            "Each letter becomes a new record, which every group on its topic sees. With order "
                + "per key, it comes after the later records of its key."
        ]
        let (subject, counts): (String, [String: Int])
        var (basis, scope) = ("\(topic.id)", String?.none)
        switch work {
        case .one(let letter, let progress):
            subject = "the letter at offset \(letter.offset) of \(progress.partition)"
            counts = letter.source.map { [$0.topic: 1] } ?? [:]
            if progress.isDone(letter.offset) {
                warnings.append("It was requeued or skipped before, so its job may run twice.")
                basis += " again"
            }
        case .oldest(let survey, let whole):
            let total = survey.letters.values.reduce(0, +)
            let left = left(of: whole, after: survey.ends)
            guard total + survey.unusable > 0 || left > 0 && !survey.progress.isEmpty else {
                throw ConsoleError(409, "\(topic.name) has no new letters of this group")
            }
            (subject, counts) = ("\(counted(total, "letter")) of \(topic.name)", survey.letters)
            if survey.unusable > 0 {
                warnings.append(
                    "\(counted(survey.unusable, "letter")) cannot be requeued, and will be skipped."
                )
            }
            if left > 0 { warnings.append(remainder(left)) }
            basis += " \(survey.progress.map(\.rest))"
            scope = survey.ends.sorted { $0.key < $1.key }.map { "\($0):\($1)" }
                .joined(separator: ",")
        }
        var details: [String] = []
        for (name, count) in counts.sorted(by: { $0.key < $1.key }) {
            try client.require(.write, on: .topic(name), named: name, for: .produce)
            guard client.image.topic(name) != nil else {
                throw ConsoleError(
                    409,
                    "letters go to the topic '\(name.wireText.prefix(256))', which does not exist; "
                        + "create it, or use `chronik group requeue --skip-missing`"
                )
            }
            details.append("\(counted(count, "letter")) to \(name)")
        }
        return ChangePlan(
            resource: "group:\(group)",
            summary: "Requeue \(subject) for the group \(group.wireText).",
            details: details,
            warnings: warnings,
            basis: "\(basis) \(details)",
            scope: scope
        )
    }

    /// An upper bound on the letters that remain: the topic may hold other groups' letters.
    private static func left(of whole: [RequeueProgress], after positions: [Int32: Int64]) -> Int {
        whole.reduce(0) {
            $0 + $1.rest.clamped(to: (positions[$1.partition.partition] ?? 0)..<Int64.max).count
        }
    }

    private static func remainder(_ left: Int) -> String {
        "Up to \(counted(left, "letter")) will be left: requeue again, or use "
            + "`chronik group requeue`, which has no limit."
    }

    // MARK: Sending

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        let requeue = Requeue(group, skipsMissing: false, over: requests)
        let now = client.cluster.loop.clock.monotonic
        requests.budget = .init(deadline: now + Self.sendTimeout)
        var failure: ConsoleError?
        do {
            switch work {
            case .one(let letter, let progress):
                requests.budget = .init()
                try await requeue.run(letter, in: progress)
            case .oldest(let survey, _): try await requeue.run(survey.progress)
            }
        } catch {
            failure = ConsoleError(requeue: error)
        }
        let outcome = requeue.outcome
        if failure == nil, let stop = outcome.stops.first {
            let cause = ConsoleError(requeue: stop.error)
            let location = "offset \(stop.offset) of \(stop.partition)"
            failure = ConsoleError(cause.status, "stopped at \(location): \(cause.message)")
        }
        let sent = outcome.sent.values.reduce(0, +)
        let skipped = outcome.passedOverCount > 0 ? " and skipped \(outcome.passedOverCount)" : ""
        let done = counted(sent, "letter") + skipped
        if let failure {
            guard sent + outcome.passedOverCount > 0 else { throw failure }
            // Only a status of 500 or more audits a failed change as one that had an effect.
            throw ConsoleError(max(500, failure.status), "requeued \(done); \(failure.message)")
        }
        guard let left = left(isDryRun: false), left > 0 else { return "Requeued \(done)." }
        return "Requeued \(done). Up to \(left) more are left; requeue again for them."
    }

    private func left(isDryRun: Bool) -> Int? {
        guard case .oldest(let survey, let whole) = work else { return nil }
        return Self.left(of: whole, after: isDryRun ? survey.ends : requests.committed)
    }

    func response(summary: String, isDryRun: Bool) -> JSONValue {
        var members = plan.members(summary: summary, isDryRun: isDryRun)
        if let left = left(isDryRun: isDryRun) { members.append(("left", .integer(left))) }
        return .object(members)
    }
}

extension Requeue.Survey {
    /// The offset at which the survey stopped, per partition.
    fileprivate var ends: [Int32: Int64] {
        progress.reduce(into: [:]) { $0[$1.partition.partition] = $1.rest.upperBound }
    }
}
