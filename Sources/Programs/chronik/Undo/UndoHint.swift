import KafkaClient
import Platform

/// Says in a destructive command's plan whether it can be undone, and afterwards how.
///
/// Kafka's responses do not mention acts, so this compares the admin port's lists from before and
/// after the change. It never fails the command, and writes only to standard error.
struct UndoHint {
    private enum State {
        /// Kafka, an earlier release, or `undo.retention.ms=0`.
        case off
        case unknown(CommandError)
        case on(AdminClient, before: UndoListing)
    }

    /// Short: a firewall may drop what is sent to the admin port, which the change does not need.
    private static let probeMilliseconds = 2_000
    private static let maxLines = 20

    private let subjects: [UndoSubject]
    private let context: CommandContext
    private let state: State

    /// Needs a connected command; empty `subjects` mean all topics.
    init(for subjects: [UndoSubject], _ context: CommandContext) async {
        (self.subjects, self.context) = (subjects, context)
        guard context.target.isChronik else {
            state = .off
            return
        }
        do {
            let admin = try AdminClient(context, probeMilliseconds: Self.probeMilliseconds)
            let before = try await Self.list(subjects, admin)
            state = before.retention == 0 ? .off : .on(admin, before: before)
        } catch let refusal as AdminClient.Refusal where refusal.status == 404 {
            state = .off
        } catch {
            state = .unknown(CommandError(error))
        }
    }

    /// The sentence that a plan appends to its summary.
    var sentence: String {
        switch state {
        case .off: " This cannot be undone."
        case .unknown: ""
        case .on(_, let before):
            " It can be undone for \(ConfigUnits.spoken(milliseconds: before.retention))."
        }
    }

    /// Prints the command that undoes each act that the change has made or joined.
    func print() async {
        switch state {
        case .off: return
        case .unknown(let error): noteUnknown(error)
        case .on(let admin, let before):
            do {
                print(try await Self.list(subjects, admin), since: before)
            } catch {
                noteUnknown(CommandError(error))
            }
        }
    }

    private static func list(
        _ subjects: [UndoSubject],
        _ admin: AdminClient
    ) async throws -> UndoListing {
        try await UndoListing(
            of: subjects.count == 1 ? subjects[0] : nil,
            isBrief: true,
            from: admin
        )
    }

    private func print(_ after: UndoListing, since before: UndoListing) {
        // A request that joins an act moves its expiry.
        func version(_ act: UndoListing.Act, in listing: UndoListing) -> String {
            "\(act.id) \((act.json["expires_ms"]?.integerValue ?? 0) &- listing.retention)"
        }
        let (known, wanted) = (Set(before.acts.map { version($0, in: before) }), Set(subjects))
        let acts = after.acts.reversed().filter {
            $0.state == "kept" && !known.contains(version($0, in: after))
                && (wanted.isEmpty
                    ? $0.subject.parameter.kind == "topic" : wanted.contains($0.subject))
        }
        guard before.isComplete, after.isComplete else {
            return noteUnknown(CommandError("the list of acts is incomplete"))
        }
        for act in acts.prefix(Self.maxLines) {
            let until = Cell.time(milliseconds: act.json["expires_ms"]?.integerValue).text
            context.output.note(
                "To undo, until \(until): \(act.json["command"]?.stringValue ?? "")"
            )
        }
        if acts.count > Self.maxLines {
            context.output.note("`chronik undo list` shows \(acts.count - Self.maxLines) more.")
        }
        if acts.isEmpty { context.output.note("Nothing was kept to undo.") }
    }

    private func noteUnknown(_ error: CommandError) {
        context.output.note(
            "note: see `chronik undo list` for whether this can be undone; that is not known here: "
                + (error.message ?? "the admin port did not respond")
        )
    }
}
