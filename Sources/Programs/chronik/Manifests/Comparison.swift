import Arguments
import ClusterMetadata
import KafkaMessages
import Platform
import Security

/// The steps that would make the cluster match the files.
struct Comparison {
    static let paths = Option(
        "--file",
        short: "-f",
        .path("PATH"),
        "A file, a folder with its subfolders, or - for standard input; repeatable."
    )
    static let prune = Option(
        "--prune",
        ResourcePattern.value,
        "Remove what matches and has no document, as in 'topic=shop-.*'; the kinds are topic,"
            + " queue, user and group; repeatable."
    )

    let files: ManifestSet
    private(set) var cluster: ClusterState
    /// In the order of their phases.
    private(set) var steps: [Step] = []
    /// The resources that match `--prune` and have no document.
    private(set) var pruned: [ResourceName] = []
    private var notes = ManifestNotes()

    static func files(_ context: CommandContext) throws -> ManifestSet {
        guard context.arguments.contains(paths) else {
            throw CommandError.usage("no files are named", remedy: "add -f FILE_OR_FOLDER")
        }
        return try ManifestSet(context.arguments.all(paths), context)
    }

    /// Fails if the files ask for something that no step can do.
    init(_ files: ManifestSet, _ client: BatchClient) async throws {
        self.files = files
        let (managed, patterns) = (files.managed, client.context.arguments.all(Self.prune))
        cluster = try await ClusterState(of: Set(managed.map(\.name)), and: patterns, client)
        if managed.contains(where: hasOtherReplicas) { await cluster.discountMoves() }
        for manifest in managed where client.failures.passes({ try check(manifest) }) {
            let old = cluster.resources[manifest.name]
            steps += Step.all(of: manifest.name, from: old, to: manifest.state)
            if old?.hasPassword == true, !manifest.state.hasPassword { keepPassword(manifest.name) }
            if manifest.state.hasPassword, cluster.usersWithoutSHA512.contains(manifest.name) {
                notes.add(
                    "a password is only for SCRAM-SHA-256 until `chronik user set-password` sets it again",
                    at: "\(manifest.name)"
                )
            }
        }
        try client.failures.check()
        pruned = cluster.resources.keys.filter { files.all[$0] == nil }.sorted()
        for name in pruned {
            let old = cluster.resources[name] ?? .init()
            steps +=
                name.kind == .topic
                ? [Step(resource: name, change: .deleteTopic, old: old)]
                : Step.all(of: name, from: old, to: .init())
            if old.hasPassword { keepPassword(name) }
        }
        let holders = Set((cluster.acls ?? []).compactMap { ResourceName($0.principal) })
        for other in managed.compactMap(\.otherLogin)
        where holders.contains(other) && files.all[other] == nil && cluster.resources[other] == nil
        {
            notes.add(
                "NAME and CN=NAME are two users; the one without a document keeps its ACLs",
                at: "\(other)"
            )
        }
        let byPhase = Dictionary(grouping: steps, by: \.phase)
        steps = Step.Phase.allCases.flatMap { byPhase[$0] ?? [] }
    }

    /// A deleted password could not be brought back.
    private mutating func keepPassword(_ user: ResourceName) {
        notes.add("a password stays until `chronik user delete` deletes it", at: "\(user)")
    }

    func printNotes(on output: Output) {
        notes.print(on: output)
        cluster.noteOmissions("it stays as it is")
    }

    private func hasOtherReplicas(_ manifest: Manifest) -> Bool {
        guard let wanted = manifest.state.replicas, let old = cluster.resources[manifest.name]
        else { return false }
        return wanted != old.replicas
    }

    private func check(_ manifest: Manifest) throws(CommandError) {
        let (name, spec) = (manifest.name, manifest.document["spec"])
        guard manifest.state.acls.isEmpty || cluster.acls != nil else {
            throw spec["authorization"].error(
                "needs a cluster that enforces ACLs",
                "start every node with authorization.enable=true, or remove the rules"
            )
        }
        guard name.kind == .topic else { return }
        guard cluster.topics[name.name]?.isInternal != true, name.name != SchemasTopic.name else {
            throw manifest.document.error(
                "describes \(name), which the brokers manage",
                "remove it, or give it the annotation strimzi.io/managed: \"false\""
            )
        }
        guard let old = cluster.resources[name] else { return }
        if let wanted = manifest.state.partitions, let count = old.partitions, wanted < count {
            throw spec["partitions"].error(
                "is \(wanted), but \(name) has \(count), and partitions cannot be removed",
                "write at least \(count), or create a topic with another name"
            )
        }
        if hasOtherReplicas(manifest) {
            throw spec["replicas"].error(
                "differs from the \(counted(old.replicas ?? 0, "replica")) of \(name)",
                "correct or omit it, or move the replicas first with `chronik cluster reassign`"
            )
        }
    }
}
