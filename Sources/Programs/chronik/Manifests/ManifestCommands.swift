import Arguments
import Platform
import YAML

/// The commands that keep a cluster as files.
enum ManifestCommands {
    static let all: [CommandNode] = [
        .command(ApplyCommand.self), .command(DiffCommand.self), .command(ExportCommand.self),
    ]
}

enum ApplyCommand: Command {
    static let spec = CommandSpec(
        "apply",
        "Makes topics, queues, users and ACLs match files.",
        details: """
            It takes Strimzi's KafkaTopic and KafkaUser, and the kinds Queue and UserGroup. A key, a \
            quota or an ACL that is gone from a document is removed. A new user's password comes from \
            the variable APPLY_SECRET_NAME_KEY, from --secrets, or from a Secret among the files. \
            NAME and KEY are those of its secretKeyRef, or else the user's name and `password`.
            """,
        parameters: [Comparison.paths, Comparison.prune, SecretKey.folder, CallerRights.option]
            + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let (files, output) = (try Comparison.files(context), context.output)
        try await BatchClient.run(context) { client in
            let comparison = try await Comparison(files, client)
            comparison.printNotes(on: output)
            guard !comparison.steps.isEmpty else {
                let plan = Plan("The cluster matches the files.", steps: Step.table([]))
                return output.print(
                    plan.summary,
                    json: context.arguments[Plan.dryRun] ? plan.json : .array([])
                )
            }
            let plan = try await ApplyPlan(comparison, client)
            guard try await plan.plan.confirm(context) else { return }
            try await plan.perform()
            let rest = try await context.readBack {
                try await Comparison(files, client).steps
            } until: {
                $0.isEmpty
            }
            guard rest.isEmpty else {
                throw CommandError(
                    "the cluster still differs in \(abridged(rest.map(\.resource).distinct))",
                    remedy: "see `chronik diff`; someone else may be changing it"
                )
            }
            output.print("Changed \(plan.extent).", json: Step.table(comparison.steps).json)
        }
    }
}

enum DiffCommand: Command {
    static let spec = CommandSpec(
        "diff",
        "Shows what `apply` would change.",
        details: """
            Exits with 0 if the cluster matches the files, and with 1 if it differs. An error has \
            another code: 2 where other commands exit with 1.
            """,
        parameters: [Comparison.paths, Comparison.prune]
    )

    static func run(_ context: CommandContext) async throws {
        let comparison: Comparison
        do {
            let files = try Comparison.files(context)
            comparison = try await Comparison(files, BatchClient(context, context.connect()))
        } catch {
            let error = CommandError(error)
            guard error.exitCode == .failure else { throw error }
            throw CommandError(error.message, remedy: error.remedy, exitCode: .comparisonFailed)
        }
        comparison.printNotes(on: context.output)
        context.output.print(
            comparison.steps.flatMap(\.sentences),
            json: Step.table(comparison.steps).json
        )
        if !comparison.steps.isEmpty { throw CommandError(nil) }
    }
}

enum ExportCommand: Command {
    static let patterns = Positional(
        ResourcePattern.value,
        count: .any,
        "Only what matches, as in 'topic=shop-.*'; the kinds are topic, queue, user and group [all]."
    )
    static let spec = CommandSpec(
        "export",
        "Prints topics, queues, users and ACLs as files for `apply`, without passwords.",
        parameters: [patterns]
    )

    static func run(_ context: CommandContext) async throws {
        var patterns = context.arguments.all(patterns)
        if patterns.isEmpty {
            patterns = ResourceName.Kind.allCases.map { ResourcePattern(kind: $0, pattern: nil) }
        }
        try await BatchClient.run(context) { client in
            var cluster = try await ClusterState(of: [], and: patterns, client)
            await cluster.discountMoves()
            let documents = cluster.resources.sorted { $0.key < $1.key }.map { name, state in
                var state = state
                for key in ClusterState.throttleKeys { state.config[key] = nil }
                return Manifest.json(of: name, state)
            }
            cluster.noteOmissions("it is left out")
            if cluster.resources.values.contains(where: \.hasPassword) {
                context.output.note("note: passwords and their SCRAM mechanisms are left out")
            }
            if context.output.format == .json {
                let list: JSONValue = .object([
                    "apiVersion": .string("v1"), "kind": .string("List"),
                    "items": .array(documents),
                ])
                context.output.print("", json: list)
            } else {
                context.output.write(Array(documents.map(YAMLWriter.document).joined().utf8))
            }
        }
    }
}
