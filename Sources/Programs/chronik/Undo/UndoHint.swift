import KafkaClient
import Platform

/// Prints the cluster's forecast in a destructive command's plan, and afterwards how to undo it.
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
    private static let probeMilliseconds: Milliseconds = 2_000
    private static let maxLines = 20

    private let subjects: [UndoSubject]
    private let context: CommandContext
    private var state = State.off
    /// The text that a plan appends to its summary.
    private(set) var sentence = " This cannot be undone."
    /// The node's plan; `nil` if it cannot be had.
    private(set) var forecast: JSONValue?

    /// Needs a connected command.
    init(for planned: PlannedDeletion, _ context: CommandContext) async {
        (subjects, self.context) = (planned.subjects, context)
        guard context.target.isChronik else { return }
        do {
            let admin = try AdminClient(context, probeMilliseconds: Self.probeMilliseconds)
            let before = try await Self.list(subjects, admin)
            if before.retention > 0 { state = .on(admin, before: before) }
            let forecast = try await admin.post("admin/undo/forecast", body: planned.request)
            // An earlier release overlooks the end of tiering, and says that it can be undone.
            guard !planned.isConfiguration || forecast.json["deletes"] != nil else {
                sentence = Self.unknown("the node's release does not say")
                return
            }
            let text = try forecast.text("sentence")
            self.forecast = forecast.json
            sentence = text.isEmpty ? "" : " " + text
        } catch is UndoListing.Unsupported {
            return
        } catch let refusal as AdminClient.Refusal where refusal.status == 404 {
            if case .on = state { sentence = Self.unknown("the node's release does not say") }
        } catch {
            if case .off = state { state = .unknown(CommandError(error)) }
            sentence = Self.unknown("the admin port cannot be asked")
        }
    }

    private static func unknown(_ reason: String) -> String {
        " Whether an undo will be possible is not known: \(reason)."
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
            "\(act.id) \((act.json["expires_ms"]?.integerValue ?? 0) &- listing.retention.rawValue)"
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
