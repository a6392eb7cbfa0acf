import ClusterMetadata
import KafkaProtocol
import KafkaWire
import NodeCore
import Security

/// Checks that the principals who chose a group's dead-letter topic may read the records that go
/// there.
///
/// A letter has at least its record's headers, so this applies whether or not records are copied.
/// It uses the current ACLs, for the address from which each principal made its change.
struct DeadLetterAccess: Sendable {
    private static let remedy =
        "set errors.deadletterqueue.topic.name again as a principal with Read on that topic"

    private let authorizer: Authorizer

    init(_ authorizer: Authorizer) { self.authorizer = authorizer }

    /// Returns the owed letters from `source` to `target` that may be written; throws if none may.
    ///
    /// Expired jobs always need Read: unlike rejected ones, they involve no worker that has this
    /// permission.
    func allowed(
        _ owed: [ShareUpdate],
        of group: String,
        from source: String,
        to target: String
    ) throws(ShareError) -> [ShareUpdate] {
        guard authorizer.enforcesAcls else { return owed }
        let image = authorizer.published.current
        guard DeadLetterSettings(image).topic(of: group) == target else {
            throw ShareError(.requestTimedOut, "the group's dead-letter topic has just changed")
        }
        guard let reason = lack(of: group, on: source, in: image) else { return owed }
        guard !DeadLetterSettings(image).requiresRead else {
            throw ShareError(
                .topicAuthorizationFailed,
                "\(DeadLetterKeys.requireReadName) is true, and \(reason)"
            )
        }
        let delivered = owed.filter {
            if case .archiving(_, .expired) = $0.outcome { false } else { true }
        }
        guard delivered.isEmpty else { return delivered }
        throw ShareError(
            .topicAuthorizationFailed,
            "dead letters of expired jobs need Read, and \(reason)"
        )
    }

    func warning(of group: String, reading source: String, in image: MetadataImage) -> QueueWarning?
    {
        guard let target = DeadLetterSettings(image).topic(of: group), authorizer.enforcesAcls,
            let reason = lack(of: group, on: source, in: image)
        else { return nil }
        let predicate =
            DeadLetterSettings(image).requiresRead
            ? "writes no dead letters to \(target), since" : "sends dead letters to \(target), but"
        return QueueWarning(.lettersWithoutRead, of: group, in: source, "\(predicate) \(reason)")
    }

    private func lack(of group: String, on source: String, in image: MetadataImage) -> String? {
        guard let authors = DeadLetterSettings(image).authors(of: group) else {
            return
                "the principal that configured the dead letters is unknown, and needs Read on the topic"
                + " \(source); \(Self.remedy), at feature level 4, or at 6 for a login with groups"
        }
        let author = authors.first {
            !authorizer.permissions(of: $0).operations(on: .topic, source).contains(.read)
        }
        return author.map {
            "\($0.principal.description.wireText.debugDescription), who configured the letters, may"
                + " not read the topic \(source); grant that, or \(Self.remedy)"
        }
    }
}
