import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Plans a promotion, starts it, and waits while the cluster carries it out.
///
///     plan -> confirm -> [catch up -> raise the fence] -> begin -> wait
///
/// Whatever fails after the confirmation cancels the promotion and lifts the fence, unless the
/// promotion is committing.
final class Promotion {
    /// The raw values are the admin API's actions.
    enum Kind: String {
        case planned = "promote"
        case forced = "failover"
    }

    /// The step that `switch` adds to the plan.
    struct Sequel {
        let summary: String
        /// The steps, if no topic is left to promote.
        let steps: Table
    }

    /// The state of the request that begins the promotion.
    private enum Request {
        case notAccepted
        /// The request got no response, so a node may still act on it.
        case inDoubt
        case accepted
    }

    static let stopsWriters = Flag(
        "--stop-writers",
        "Once the mirrors have caught up, deny writing to the source's topics; super users pass."
    )
    static let wait = Option<Milliseconds>(
        "--wait",
        .duration(),
        "Wait this long for each step [5m]."
    )
    /// The interval at which a promotion that is still running is checked for an obstacle.
    private static let reviewMilliseconds: Milliseconds = 2_000

    let link: LinkView
    /// Grows if the link gets a topic meanwhile, since the cluster promotes that too.
    private(set) var selected: [LinkView.Topic]
    private let kind: Kind
    private let client: LinkClient
    private let source: BatchClient?
    private let fence: WriteFence?
    private var differences = Differences(in: .null)
    private var request = Request.notAccepted
    private var isFenceRaised = false

    private var context: CommandContext { client.context }
    private var milliseconds: Milliseconds { context.arguments[Self.wait] ?? 300_000 }
    private var pending: [String] { selected.filter { !$0.isPromoted }.map(\.name) }

    convenience init(_ kind: Kind, _ client: LinkClient) async throws {
        let (link, context) = (try await client.readWhole(), client.context)
        let needsSource =
            kind == .planned
            && (context.arguments[Self.stopsWriters] || LinkSource.isConfigured(context))
            && (try? client.selectedTopics(of: link))?.allSatisfy(\.isPromoted) == false
        let source = needsSource ? try await LinkSource.connect(to: link, context) : nil
        try self.init(kind, client, of: link, source: source)
    }

    init(_ kind: Kind, _ client: LinkClient, of link: LinkView, source: BatchClient?) throws {
        (self.kind, self.client, self.link, self.source) = (kind, client, link, source)
        selected = try client.selectedTopics(of: link)
        fence = client.context.arguments[Self.stopsWriters] ? source.map(WriteFence.init) : nil
        guard !selected.isEmpty else {
            throw CommandError(
                "link \(link.name) has no topics",
                remedy: "see `chronik link status \(link.name)`"
            )
        }
    }

    // MARK: The plan

    /// Shows the plan and asks, unless nothing is left to do.
    func confirm(_ sequel: Sequel? = nil) async throws -> Bool {
        guard !pending.isEmpty else {
            guard sequel != nil || context.arguments[Plan.dryRun] else { return true }
            differences = try await Differences(in: client.compare(), with: nil, context)
            differences.areOnlyListed = true
            differences.warn(context.output)
            let steps = sequel?.steps ?? Table(["topic"], rows: selected.map { [.text($0.name)] })
            var plan = Plan(sequel?.summary ?? "The topics are promoted already.", steps: steps)
            if sequel == nil {
                let topics = named("topic", selected.map(\.name))
                plan = plan.worded(as: ["The link has promoted \(topics) already."])
            }
            return try await differences.confirm(plan, context)
        }
        try await fence?.check(pending)
        let review = try await review()
        let topics = counted(pending.count, "topic")
        let sentences = [
            fence.map { _ in "Deny writing to \(topics) on the source." },
            kind == .planned
                ? "Promote \(topics): copy the last records and committed offsets, stop mirroring, "
                    + "and accept writes here."
                : "Fail over \(topics): stop mirroring, abort the open transactions, and accept "
                    + "writes here. Records that were not copied are lost.",
            sequel?.summary, "This cannot be undone.",
        ]
        let plan = Plan(sentences.compactMap(\.self).joined(separator: " "), steps: review.steps)
        differences.areOnlyListed = kind == .forced
        differences.warn(context.output)
        if kind == .planned, let refusal = review.refusal(mayWait: fence != nil) {
            differences.print(refusing: plan, context)
            throw refusal
        }
        if !review.obstacles.isEmpty, !differences.isCompared {
            context.output.note(
                "It will wait until this has ended: \(review.obstacles.joined(separator: "; "))"
            )
        }
        for warning in differences.isCompared ? link.issues : review.warnings
        where !differences.all.contains(where: { warning.hasPrefix($0.detail) }) {
            context.output.warn(warning)
        }
        return try await differences.confirm(plan, context)
    }

    /// The cluster's dry run; with `seeksHidden`, also what only the operator's login sees.
    private func review(seeksHidden: Bool = true) async throws -> PromotionReview {
        var hidden: HiddenState?
        if seeksHidden, let source {
            hidden = try await HiddenState(at: source, of: link, patterns: client.patterns)
        }
        let response = try await client.post(kind.rawValue, fields + [("dry_run", .bool(true))])
        let found = try await Differences(in: response.json, with: hidden, context)
        if seeksHidden { differences = found }
        return try PromotionReview(response, found)
    }

    private var fields: JSONFields {
        let accepted = link.hasComparison ? context.arguments.all(Differences.accept) : []
        return client.selection + (accepted.isEmpty ? [] : [("accept", .strings(accepted))])
    }

    // MARK: Carrying it out

    /// Returns the selected topics once all are promoted.
    func carryOut() async throws -> [LinkView.Topic] {
        guard !pending.isEmpty else { return selected }
        if let fence, !selected.contains(where: \.isPromoting) {
            try await catchUp(with: fence.source.cluster)
        }
        context.interrupt.handle()
        do {
            isFenceRaised = fence != nil
            try await fence?.raise(on: pending)
            let begun = try await begin()
            let added = try await select(begun.list("topics").map { try $0.text("name") })
            if !added.isEmpty { try await fence?.raise(on: added) }
            let outcome = begun.json["outcome"]?.stringValue
            let topics = try await completion(hasBegun: kind == .planned && outcome != nil)
            if fence != nil, !link.hasComparison {
                await WriteFence.deleteCopiedMarks(of: pending, context)
            }
            return topics
        } catch {
            return try await giveUp(because: CommandError(error))
        }
    }

    /// Adds those of these topics that are not selected yet, and returns their names.
    private func select(_ names: [String]) async throws -> [String] {
        let added = Set(names).subtracting(selected.map(\.name))
        guard !added.isEmpty else { return [] }
        selected += try await client.readWhole().topics.filter { added.contains($0.name) }
        return added.sorted()
    }

    /// Waits for the link to catch up as far as it can while the source's writers still run.
    private func catchUp(with source: ClusterClient) async throws {
        let rest: [String] = try await context.poll(milliseconds: milliseconds) {
            let review = try await review()
            if let refusal = review.refusal(mayWait: true) {
                differences.print(refusing: nil, context)
                throw refusal
            }
            _ = try await select(review.topics)
            var rest = review.preconditions
            if rest.isEmpty { rest = try await lagAfterASecond(behind: source) }
            if let first = rest.first { context.output.progress(first, done: 0, of: 1) }
            return rest
        } until: {
            $0.isEmpty
        }
        guard rest.isEmpty else {
            throw CommandError(
                "nothing was changed, and the writers were not stopped: \(abridged(rest, separator: "; "))",
                remedy: "give a longer --wait; see `chronik link status \(link.name)`"
            )
        }
    }

    /// Empty if the mirrors reach the source's current ends within a second.
    ///
    /// The lag in the status is not enough: it is only as recent as the last fetch of a throttled
    /// link.
    private func lagAfterASecond(behind source: ClusterClient) async throws -> [String] {
        let names = Set(pending)
        let partitions = try await source.metadata(of: nil).topics.compactMap(TopicInfo.init)
            .filter { names.contains($0.name) }.flatMap(\.partitions)
        let ends = try await OffsetLookup(.latest, in: source).offsets(of: partitions)
        return try await context.poll(milliseconds: 1_000) {
            topics(in: try await client.read()).flatMap(\.partitions).compactMap { mirror in
                guard let end = ends[mirror.id], mirror.end ?? -1 < end else { return nil }
                return "\(mirror.id) has yet to reach offset \(end)"
            }
        } until: {
            $0.isEmpty
        }
    }

    /// Begins the promotion; behind a fence it retries, since the last writes may cause refusals at
    /// first.
    private func begin() async throws -> AdminDocument {
        var fields = fields
        if link.hasComparison, kind == .planned {
            fields.append(
                ("wait_ms", .integer(min(milliseconds, Self.reviewMilliseconds).rawValue))
            )
            if fence != nil { fields.append(("fenced", .bool(true))) }
        }
        let result: Result<AdminDocument, AdminClient.Refusal> = try await wait(
            for: fence == nil ? 0 : milliseconds
        ) {
            request = .inDoubt
            do {
                let response = try await client.post(kind.rawValue, fields)
                request = .accepted
                return .success(response)
            } catch let refusal as AdminClient.Refusal where !refusal.isTransient {
                request = .notAccepted
                guard refusal.status == 409 else { throw refusal }
                return .failure(refusal)
            }
        } until: {
            (try? $0.get()) != nil
        }
        // The plan may be old, and a response with an error has no differences.
        if case .failure = result, let review = try? await review(seeksHidden: false) {
            try refuse(for: review)
        }
        return try result.get()
    }

    private func completion(hasBegun: Bool) async throws -> [LinkView.Topic] {
        var hasBegun = hasBegun
        let last = try await wait(for: milliseconds, client.read) { link in
            let topics = topics(in: link)
            let done = Int64(topics.count(where: \.isPromoted))
            let label = "\(done) of \(counted(selected.count, "topic")) promoted"
            context.output.progress(label, done: done, of: Int64(selected.count))
            // A failed topic or a `resume` also ends the promotion, but a node may not have
            // replayed its start yet.
            let isRunning = topics.contains(where: \.isPromoting)
            hasBegun =
                hasBegun || isRunning
                || (kind == .planned && topics.contains { $0.state == "failed" })
            return !isRunning && (hasBegun || topics.allSatisfy(\.isPromoted))
        }
        let left = topics(in: last).filter { !$0.isPromoted }
        guard !left.isEmpty else { return topics(in: last) }
        if kind == .planned, !left.contains(where: \.isPromoting) {
            try refuse(for: last.cancellation)
        }
        let states = left.map { "\($0.name) (\($0.error ?? $0.state))" }
        throw CommandError(
            (["not promoted: \(abridged(states))"] + last.issues).joined(separator: "; ")
        )
    }

    /// Polls; behind a fence, it fails early for an obstacle that waiting cannot resolve.
    ///
    /// Below feature level 4 the cluster does not cancel for an obstacle. The obstacle must be
    /// found twice, since a single missed response of the source also counts as one.
    private func wait<Value>(
        for milliseconds: Milliseconds,
        _ read: () async throws -> Value,
        until isFinal: (Value) -> Bool
    ) async throws -> Value {
        let (clock, interval) = (
            context.loop.clock, Self.reviewMilliseconds.inNanoseconds
        )
        var (nextReview, wasBlocked) = (clock.monotonic + interval, false)
        return try await context.poll(milliseconds: milliseconds) {
            let value = try await read()
            guard fence != nil, clock.monotonic >= nextReview, !isFinal(value)
            else { return value }
            // A review only ends the wait early, and one that fails is repeated.
            let review = try? await review(seeksHidden: false)
            if wasBlocked, let review { try refuse(for: review) }
            wasBlocked = review?.refusal(mayWait: true) != nil
            nextReview = clock.monotonic + interval
            return value
        } until: {
            isFinal($0)
        }
    }

    private func refuse(for review: PromotionReview) throws {
        guard let refusal = review.refusal(mayWait: true) else { return }
        review.differences.print(refusing: nil, context)
        throw refusal
    }

    private func refuse(for differences: Differences) throws {
        guard let refusal = differences.refusal("nothing was promoted") else { return }
        differences.print(refusing: nil, context)
        throw refusal
    }

    private func topics(in link: LinkView) -> [LinkView.Topic] {
        let names = Set(selected.map(\.name))
        return link.topics.filter { names.contains($0.name) }
    }

    // MARK: Giving up

    /// Returns the topics if the promotion completed before its cancellation, and throws otherwise.
    private func giveUp(because error: CommandError) async throws -> [LinkView.Topic] {
        let cancel = "chronik link resume \(link.name)" + (fence == nil ? "" : " --allow-writers")
        func failure(_ outcome: String?, remedy: String? = nil) -> CommandError {
            CommandError(
                [error.message ?? "interrupted", outcome].compactMap(\.self).joined(
                    separator: "; "
                ),
                remedy: remedy ?? error.remedy ?? "run the command again, or give a longer --wait",
                exitCode: error.exitCode
            )
        }
        let unfinished = "run the command again to finish, or `\(cancel)` to cancel"
        guard kind == .planned else {
            throw failure(nil, remedy: error.remedy ?? "run the command again to finish")
        }
        if request == .inDoubt || (request == .accepted && error.exitCode == .interrupted) {
            throw failure("a promotion that has begun goes on", remedy: unfinished)
        }
        guard request == .accepted || isFenceRaised else { throw failure(nil) }
        let topics: [LinkView.Topic]
        do {
            topics = try await cancelPromotion()
            if topics.allSatisfy(\.isPromoted) { return topics }
            try await fence?.lift(from: topics.filter(\.isLeftToSource).map(\.name))
        } catch let second {
            let reason = CommandError(second).message ?? "see above"
            throw failure("cancelling failed too: \(reason)", remedy: unfinished)
        }
        guard !topics.contains(where: \.isPromoting) else {
            throw failure(
                "the promotion is past cancelling, and goes on",
                remedy: "run the command again to wait for it"
            )
        }
        throw failure(
            "the promotion is cancelled"
                + (fence == nil ? "" : ", and the source accepts writes again")
        )
    }

    /// Cancels the promotion, and returns the topics' current states, which a status alone may not
    /// show yet.
    private func cancelPromotion() async throws -> [LinkView.Topic] {
        let known = topics(in: try await client.read())
        // A failed or paused topic has ended the promotion of all, and `resume` would retry it.
        let isOver =
            !known.contains(where: \.isPromoting)
            && known.contains { ["failed", "paused"].contains($0.state) }
        guard !isOver else { return known }
        // Without patterns, `resume` would also resume a paused link.
        let patterns = client.patterns.isEmpty ? ["*"] : client.patterns
        do {
            let resumed = try await client.post("resume", [("topics", .strings(patterns))])
            return topics(in: try LinkView(resumed))
        } catch let refusal as AdminClient.Refusal where refusal.status == 409 {
            // The promotion has taken a step meanwhile.
            let resumed = try await client.post("resume", [("topics", .strings(patterns))])
            return topics(in: try LinkView(resumed))
        }
    }

    // MARK: The report

    func printReport(of topics: [LinkView.Topic]) {
        let left = kind == .planned ? differences.lasting : differences
        let report = Rendered(lines: topics.flatMap(Self.lines), json: Self.report(of: topics).json)
        context.output.print(left.added(to: report))
    }

    /// Fails if an undo at the source has brought records back during the last step.
    func requireNothingMissing(in topics: [LinkView.Topic]) throws {
        let (promotedNow, accepted) = (Set(pending), context.arguments.all(Differences.accept))
        let names = topics.filter { $0.missing > 0 }.map(\.name).filter {
            promotedNow.contains($0) && !accepted.contains("\(StateKind.records.rawValue):\($0)")
        }
        guard !names.isEmpty else { return }
        throw CommandError(
            "the topics are promoted, but the source has earlier records in \(abridged(names))",
            remedy: "read those records there, or see whether `chronik undo list` has them here"
        )
    }

    /// Also fails if an unfenced writer has reached the source during the last step.
    func requireNothingLost(in topics: [LinkView.Topic]) throws {
        try requireNothingMissing(in: topics)
        let promotedNow = Set(pending)
        let names = topics.filter {
            promotedNow.contains($0.name) && $0.promotion?["lost"]?.integerValue ?? 0 > $0.missing
        }
        guard !names.isEmpty else { return }
        throw CommandError(
            "the topics are promoted, but the source has since taken records in \(abridged(names.map(\.name)))",
            remedy: "stop its producers, and read those records there; they are not here"
        )
    }

    private static func lines(of topic: LinkView.Topic) -> [String] {
        let lost = topic.promotion?["lost"]?.integerValue.map {
            "The topic lacks \($0 == 0 ? "none" : $0.description) of the offsets that the source last reported."
        }
        let count = topic.promotion?["aborted_count"]?.integerValue.map {
            $0 == 0 ? "No transaction was aborted." : "That aborted \(counted($0, "transaction"))."
        }
        let outcome = [
            "Topic \(topic.name) is \(topic.state).",
            count ?? "It is unknown how many transactions were aborted.",
            lost ?? "It is unknown how many of the source's offsets the topic lacks.",
        ].joined(separator: " ")
        let aborted = (topic.promotion?["aborted"]?.arrayValue ?? []).map { one -> String in
            let number = { (name: String) in one[name]?.integerValue?.description ?? "unknown" }
            return listItem(
                "The transaction of producer \(number("producer_id")) in \(topic.name)-\(number("partition")),"
                    + " from offset \(number("first_offset")) on, is aborted"
            )
        }
        return [outcome] + aborted
    }

    private static func report(of topics: [LinkView.Topic]) -> Details {
        var (rows, aborted): ([[Cell]], [[Cell]]) = ([], [])
        for topic in topics {
            let number = { (name: String) in Cell.integer(topic.promotion?[name]?.integerValue) }
            rows.append([
                .text(topic.name), .text(topic.state), number("lost"), number("aborted_count"),
            ])
            for transaction in topic.promotion?["aborted"]?.arrayValue ?? [] {
                let fields = ["partition", "producer_id", "first_offset"]
                aborted.append(
                    [.text(topic.name)] + fields.map { .integer(transaction[$0]?.integerValue) }
                )
            }
        }
        return Details(
            [:],
            tables: [
                "topics": Table(["topic", "state", "lost", "aborted"], rows: rows),
                "aborted": Table(
                    ["topic", "partition", "producer_id", "first_offset"],
                    rows: aborted
                ),
            ]
        )
    }
}

extension LinkView {
    /// Release 0.3.0 compares nothing, and refuses a field that it does not know.
    var hasComparison: Bool { json["differences"] != nil }

    /// Why the cluster has cancelled its latest promotion, if it has.
    fileprivate var cancellation: Differences {
        let latest = json["promotions"]?.arrayValue?.max {
            $0["started_ms"]?.integerValue ?? 0 < $1["started_ms"]?.integerValue ?? 0
        }
        return Differences(in: .object(["differences": latest?["cancelled_by"] ?? .null]))
    }
}

extension LinkView.Topic {
    var isPromoting: Bool { state == "promoting" }

    /// Whether the source may be reopened; once a promotion may complete, it must stay closed.
    var isLeftToSource: Bool { !isPromoted && !isPromoting }
}
