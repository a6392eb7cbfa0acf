extension StateKind {
    /// The consequence of losing this kind's newest changes, as after a restore.
    ///
    /// `time` describes which changes are lost, as in "after 12:00".
    package func lostChanges(_ time: String) -> Difference {
        let (effect, detail, remedy): (Difference.Effect, String, String) =
            switch self {
            case .records:
                (.loses, "records written \(time) are lost, and their offsets are used again", "")
            case .topic:
                (.loses, "changes of topics and their configurations \(time) are lost", "")
            case .positions:
                (
                    .repeats, "groups read records again that they committed \(time)",
                    "repeat any rewind of that time; a group that began then starts by auto.offset.reset"
                )
            case .groupConfiguration:
                (.differs, "changes of groups' configurations \(time) are lost", "")
            case .deliveryState:
                (.repeats, "share groups get records again that they settled \(time)", "")
            case .producers:
                (
                    .differs, "sequences and transactions \(time) are forgotten",
                    "restart the producers"
                )
            case .schemas:
                (
                    .loses, "schemas registered \(time) are lost, and their ids are skipped",
                    "register them again"
                )
            case .acl:
                (.opens, "grants, denials and revocations \(time) are undone", "check the ACLs")
            case .quota: (.differs, "changes of quotas \(time) are lost", "")
            case .user:
                (
                    .opens, "users and passwords are as they were, whatever changed \(time)",
                    "check the users"
                )
            case .delegationToken:
                (
                    .opens, "delegation tokens are as they were, whatever was expired \(time)",
                    "check `chronik token list`, or change delegation.token.secret.key"
                )
            case .clientMetrics:
                (.differs, "changes of client-metrics subscriptions \(time) are lost", "")
            case .link: (.differs, "changes of links \(time) are lost, promotions too", "")
            case .table:
                (
                    .loses, "rows that tables got \(time) are removed",
                    "they return if the logs have their records; copy the tables first to keep the others"
                )
            }
        return Difference(self, Difference.wholeKind, effect, .decision, detail, remedy: remedy)
    }
}

extension Difference {
    fileprivate var listItem: String {
        let noun = kind == .records && detail.hasPrefix(name + " ") ? "topic " : ""
        // A plan's details say what is lost or skipped, but not that access may open.
        let warning = effect == .opens ? effect.warning : nil
        return "  - " + Self.punctuated(noun + sentence, about: name)
            + (warning.map { " " + $0 } ?? "")
    }
}

extension [Difference] {
    private static let shownPerKind = 50

    /// One item of a list per difference, grouped by kind, for a plan in text form.
    package var lines: [String] {
        StateKind.allCases.flatMap { kind in
            let own = filter { $0.kind == kind }
            let hidden = own.count - Self.shownPerKind
            let items = own.prefix(Self.shownPerKind).map(\.listItem)
            return items + (hidden > 0 ? ["  - There are \(hidden) more like these."] : [])
        }
    }
}
