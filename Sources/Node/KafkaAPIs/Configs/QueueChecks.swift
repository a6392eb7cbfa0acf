import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import Security
import ShareDelivery

/// The checks, audits and warnings for share groups in configuration requests.
struct QueueChecks: Sendable {
    private static let maxWarnings = 100

    private let inspector: QueueInspector
    private let directory: any ShareGroupDirectory
    private let log = Logger("groups")
    private let limiter: LogLimiter

    init(_ inspector: QueueInspector, _ directory: any ShareGroupDirectory, clock: any Clock) {
        self.inspector = inspector
        self.directory = directory
        limiter = LogLimiter(every: .seconds(1), clock: clock)
    }

    // MARK: Changes

    /// Refuses a ``DeadLetterChange`` without Read, if the cluster demands that.
    ///
    /// The writer of dead letters checks again, so topics that are unknown now refuse nothing.
    ///
    /// - Returns: The details to audit once the change is made.
    func admit(
        _ alterations: [MetadataCommand.ConfigAlteration],
        of group: String,
        by access: Access,
        in image: MetadataImage
    ) async throws(MetadataError) -> [String] {
        let changes = alterations.map { (key: $0.key, change: $0.change) }
        guard inspector.authorizer.enforcesAcls,
            let change = DeadLetterChange(changes, to: image.configs(of: .group(group)))
        else { return [] }
        let subject = "dead letters to \(change.topic) with \(change.copies.text)"
        if access.isUnrestricted { return ["\(subject); the principal may read every topic"] }
        guard let topics = await directory.topics(ofShareGroup: group) else {
            return [
                "\(subject); the group's topics are unknown, as its coordinator did not respond"
            ]
        }
        let unreadable = topics.filter { !access.allows(.read, on: .topic($0)) }
        guard let first = unreadable.first else {
            let finding =
                topics.isEmpty
                ? "the group has no topics yet" : "the principal may read the group's topics"
            return ["\(subject); \(finding)"]
        }
        guard DeadLetterSettings(image).requiresRead else {
            return unreadable.map { "\(subject); the principal may not read \($0)" }
        }
        for topic in unreadable { _ = access.denial(of: .read, on: .topic(topic)) }
        let example = access.isVisible(first) ? ", such as \(first)" : ""
        throw .init(
            .topicAuthorizationFailed,
            "not authorized: while \(DeadLetterKeys.requireReadName) is true, naming a dead-letter"
                + " topic or turning copies on needs Read on all topics of the group\(example);"
                + " grant Read, or make the change as a principal that has it"
        )
    }

    /// For a group without topics, which no partition's leader reports on.
    func logWarnings(ofChanged group: String) async {
        let warnings = inspector.warnings(of: group, topics: [])
        guard !warnings.isEmpty, await directory.topics(ofShareGroup: group)?.isEmpty != false
        else { return }
        limiter.limited { _ in for warning in warnings { warning.write(to: log) } }
    }

    // MARK: Descriptions

    /// For ``PrivateTag/queueWarnings``; only about groups and topics that the client may describe.
    func warnings(about resource: ConfigResource.Name, for access: Access) async -> [String] {
        var found: [QueueWarning] = []
        var isComplete = true
        switch ConfigResourceType(rawValue: resource.type) {
        case .group?:
            let topics = await directory.topics(ofShareGroup: resource.name)
            found = inspector.warnings(of: resource.name, topics: topics ?? [])
                .filter { $0.topic.map(access.isVisible) ?? true }
            isComplete = topics != nil
        case .topic?:
            let readers = await directory.shareGroups(reading: resource.name)
            for group in readers.ids where access.allows(.describe, on: .group(group)) {
                found += inspector.warnings(of: group, topics: [resource.name])
                    .filter { $0.topic != nil }
            }
            for group in DeadLetterSettings(inspector.authorizer.published.current).groups(
                sendingLettersTo: resource.name
            )
            where access.allows(.describe, on: .group(group)) {
                found += inspector.warnings(ofDeadLetterTopicOf: group)
            }
            isComplete = readers.isComplete
        case .broker?, .brokerLogger?, .clientMetrics?, nil: break
        }
        var lines = found.prefix(Self.maxWarnings).map(\.message)
        if found.count > lines.count { lines.append("and \(found.count - lines.count) more") }
        if !isComplete {
            lines.append("share groups were not fully checked, as a coordinator did not respond")
        }
        return lines
    }
}

extension DeadLetterCopies {
    fileprivate var text: String {
        switch self {
        case .none: "headers only"
        case .ofExpiredJobs: "headers, and copies of expired jobs"
        case .all: "copies"
        }
    }
}
