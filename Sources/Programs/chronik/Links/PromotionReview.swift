import ClusterMetadata
import Platform

/// The findings of a promotion's dry run, sorted by what resolves them.
struct PromotionReview {
    /// Running clients keep changing these kinds, so the link catches up with them only behind the
    /// fence.
    private static let kindsInUse: [StateKind?] = [
        .records, .producers, .positions, .deliveryState, .schemas,
    ]
    /// Release 0.3.0 has only sentences: these phrases mark obstacles that the fence resolves, and
    /// that time does.
    private static let oldEndedByFence = ["is still written to", "has an open transaction"]
    private static let oldEndedByTime = ["is not mirrored yet", "partitions on the source"]

    let differences: Differences
    let obstacles: [String]
    let warnings: [String]
    /// The topics that would be promoted.
    let topics: [String]
    let steps: Table

    init(_ response: AdminDocument, _ differences: Differences) throws {
        self.differences = differences
        obstacles = try response.texts("obstacles")
        warnings = try response.texts("warnings")
        topics = try response.list("topics").map { try $0.text("name") }
        let rows: [[Cell]] = try response.list("topics").map {
            // A node of release 0.5.0 or earlier does not say, but then it does not know the lag.
            let unreported = $0.json["unreported_partitions"]?.integerValue
            let isUnknown = unreported.map { $0 > 0 } ?? ($0.json["lag"]?.integerValue == nil)
            let open = Cell.integer($0.json["open_transactions"]?.integerValue)
            return [
                .text(try $0.text("name")), .integer(try $0.integer("partitions")),
                .integer($0.json["lag"]?.integerValue),
                isUnknown ? Cell(text: "unknown", json: open.json) : open,
                .integer(unreported),
            ]
        }
        let columns = ["topic", "partitions", "lag", "open_transactions", "unreported_partitions"]
        steps = Table(columns, rows: rows)
    }

    /// Why the promotion cannot begin; with `mayWait`, only for a reason that waiting cannot end.
    func refusal(mayWait: Bool) -> CommandError? {
        if let refusal = differences.refusal("nothing was promoted") { return refusal }
        let endless =
            differences.isCompared
            ? differences.stopping.isEmpty ? obstacles : []
            : obstacles.filter {
                !Self.isAny(of: Self.oldEndedByFence + Self.oldEndedByTime, in: $0)
            }
        guard !(mayWait ? endless : obstacles).isEmpty else { return nil }
        return CommandError(
            "nothing was promoted: \(obstacles.joined(separator: "; "))",
            remedy: (endless.isEmpty
                ? "stop the source's producers, or add --stop-writers"
                : "see `chronik link status`")
                + "; if the source is lost, use `chronik link failover`"
        )
    }

    /// The differences that the link can catch up with before the writers are stopped.
    var preconditions: [String] {
        guard differences.isCompared else {
            return obstacles.filter { Self.isAny(of: Self.oldEndedByTime, in: $0) }
        }
        return differences.stopping.filter { !Self.kindsInUse.contains($0.kind) }.map(\.detail)
    }

    private static func isAny(of phrases: [String], in sentence: String) -> Bool {
        phrases.contains { phrase in
            sentence.utf8.indices.contains { sentence.utf8[$0...].starts(with: phrase.utf8) }
        }
    }
}
