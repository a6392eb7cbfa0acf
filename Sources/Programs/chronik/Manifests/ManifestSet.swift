import Platform

/// All documents of a command's files, checked as far as that needs no cluster.
struct ManifestSet {
    private static let titles = ResourceName.Kind.allCases.map(\.title).joined(separator: ", ")

    /// Also those that are not managed, which `--prune` must spare.
    private(set) var all: [ResourceName: Manifest] = [:]
    /// Kubernetes' Secrets, by name.
    private(set) var secrets: [String: [ManifestField]] = [:]
    private var notes = ManifestNotes()

    var managed: [Manifest] { all.values.filter(\.isManaged).sorted { $0.name < $1.name } }

    /// Reports the first error of each document, and what has no effect.
    init(_ paths: [String], _ context: CommandContext) throws {
        let failures = FailureReport(context.output)
        for document in try ManifestFiles(paths, on: context.platform.files).documents {
            add(document, failures)
        }
        try failures.check()
        notes.print(on: context.output)
        guard !all.isEmpty else {
            throw CommandError(
                "there is no resource in \(abridged(paths))",
                remedy:
                    "give -f a folder with .yaml, .yml or .json files of the kinds \(Self.titles)"
            )
        }
    }

    private mutating func add(_ document: ManifestField, _ failures: FailureReport) {
        do {
            _ = try document.members()
            guard document["kind"].exists else {
                throw document.error("has no kind", "add it, or move the file out of the folder")
            }
            let title = try document["kind"].text()
            if let kind = ResourceName.Kind.allCases.first(where: { $0.title == title }) {
                try add(Manifest(document, of: kind, &notes))
            } else if Self.isMisspelt(title, of: (try? document["apiVersion"].text()) ?? "") {
                // If it were skipped, --prune would delete what it describes.
                throw document["kind"].error("is not known", "write one of \(Self.titles)")
            } else if ["List", "KafkaTopicList", "KafkaUserList"].contains(title) {
                for item in try document["items"].items() { add(item.asDocument, failures) }
            } else if title == "Secret" {
                secrets[try document["metadata"]["name"].text(), default: []].append(document)
                notes.add("a Secret is read only for a new user's password", at: document.place)
            } else {
                notes.add("the kind \(title.prefix(80)) is skipped", at: document.place)
            }
        } catch {
            failures.add(error)
        }
    }

    private static func isMisspelt(_ title: String, of apiVersion: String) -> Bool {
        let word = title.prefix(20).lowercased()
        let isLikeOurs =
            ["topic", "user"].contains(where: word.contains) && !word.hasSuffix("list")
        return !title.allSatisfy(\.isASCII) || apiVersion.hasPrefix("chronik/")
            || apiVersion.hasPrefix("kafka.strimzi.io/") && isLikeOurs
            || ResourceName.Kind.allCases.contains {
                Spelling.distance(word, $0.title.lowercased()) <= 2
            }
    }

    private mutating func add(_ manifest: Manifest) throws(CommandError) {
        if let other = all[manifest.name], other.isManaged {
            guard manifest.isManaged else { return }
            throw manifest.document.error(
                "describes \(manifest.name), as \(other.document.place) does",
                "keep one of them, or give -f only the files of one cluster"
            )
        }
        all[manifest.name] = manifest
    }
}
