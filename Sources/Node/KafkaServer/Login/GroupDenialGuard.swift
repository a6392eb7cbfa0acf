import Authentication
import ClusterMetadata
import NodeCore

/// Refuses tokens on a node that lacks the claim for groups, where they would escape denials that
/// other nodes apply.
///
/// While no node has the claim, ACLs of groups match nobody anywhere, and the health warns of them.
package struct GroupDenialGuard: TokenValidator {
    private let validator: any TokenValidator
    private let authorizer: Authorizer

    package init(_ validator: any TokenValidator, authorizer: Authorizer) {
        self.validator = validator
        self.authorizer = authorizer
    }

    package func validate(_ token: [UInt8]) async -> TokenVerdict {
        guard !authorizer.own.wanted.has(.groups), authorizer.enforcesGroupDenials,
            let other = nodeWithGroups
        else { return await validator.validate(token) }
        return .unavailable(
            reason: "ACLs deny to groups, which node \(other) reads from tokens and this node does"
                + " not; give every node sasl.oauthbearer.groups.claim.name"
        )
    }

    private var nodeWithGroups: String? {
        authorizer.published.read { image in
            image.brokers.first { image.policies[node: $0.id].wanted.has(.groups) }.map {
                "\($0.id)"
            }
        }
    }
}
