import ClusterMetadata
import KafkaClient
import NodeCore

/// Transfers an old primary's rules and users to its link, where the new primary has the same.
///
/// No link removes a cluster's own rules, so a revocation would otherwise not reach the standby.
struct RuleAdoption {
    /// Rules per command.
    static let batch = 500

    let context: LinkContext
    let link: ClusterLink
    let source: SourceCluster

    /// Anything that the source refuses to list is left out; the link's status reports that.
    func run() async throws {
        guard context.image.featureLevel >= .level4 else { return }
        let source = SourceRules(source)
        do {
            if link.extras.contains(.acls), let acls = try await source.acls() {
                let rules = AclRules(link: link, image: context.image, login: source.principal)
                try await adopt(rules.adoptable(from: acls.known).map { .acl($0) })
            }
        } catch ClientError.errorCode {}
        do {
            if link.extras.contains(.quotas), let quotas = try await source.quotas() {
                try await adopt(
                    QuotaRules(link: link, image: context.image).adoptable(from: quotas.known)
                )
            }
        } catch ClientError.errorCode {}
        do {
            if link.extras.contains(.users),
                case .keys(let keys) = try await source.keys(known: nil)
            {
                let rules = UserRules(link: link, image: context.image, login: source.principal)
                try await adopt(rules.adoptable(from: keys))
            }
        } catch ClientError.errorCode {}
    }

    private func adopt(_ rules: [SecurityRecord]) async throws(MetadataError) {
        for batch in rules.batches(of: Self.batch) {
            try await context.write(.link(.adoptRules(linkID: link.id, batch)))
        }
    }
}
