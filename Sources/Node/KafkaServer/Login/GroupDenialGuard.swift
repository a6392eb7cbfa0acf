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
    private var checkedVersion: UInt64?

    package init(_ validator: any TokenValidator, authorizer: Authorizer) {
        self.validator = validator
        self.authorizer = authorizer
    }

    package func validate(_ token: [UInt8]) async -> TokenVerdict {
        if let refusal { return .unavailable(reason: refusal) }
        return await validator.validate(token)
    }

    /// Why a session that a token has begun is over, if it is.
    ///
    /// Called for every request; takes no lock while the metadata is unchanged.
    mutating func revocation() -> String? {
        let version = authorizer.published.version
        return exchange(&checkedVersion, with: version) == version ? nil : refusal
    }

    private var refusal: String? {
        guard !authorizer.own.wanted.has(.groups), authorizer.enforcesGroupDenials else {
            return nil
        }
        return nodeWithGroups.map {
            "ACLs deny to groups, which node \($0) reads from tokens and this node does not; give"
                + " every node sasl.oauthbearer.groups.claim.name"
        }
    }

    private var nodeWithGroups: String? {
        authorizer.published.read { image in
            image.brokers.first { image.policies[node: $0.id].wanted.has(.groups) }.map {
                "\($0.id)"
            }
        }
    }
}
