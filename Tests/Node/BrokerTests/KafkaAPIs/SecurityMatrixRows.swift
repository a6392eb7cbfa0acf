import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Security

extension MatrixRow {
    private static let bobsAcl = AclBinding(.allow, Principal(user: "bob"), .read, on: .topic, "t")

    static let security: [MatrixRow] = [
        MatrixRow(0...1, needs: [], responses: [.illegalSaslState], SaslHandshakeRequest()),
        MatrixRow(0...2, needs: [], responses: [.illegalSaslState], SaslAuthenticateRequest()),
        // One's own tokens need no ACL; ``DelegationTokenTests`` has those of others.
        MatrixRow(1...3, needs: [], effect: .change, CreateDelegationTokenRequest()),
        MatrixRow(
            1...2,
            needs: [],
            responses: [.delegationTokenNotFound],
            RenewDelegationTokenRequest()
        ),
        MatrixRow(
            1...2,
            needs: [],
            responses: [.delegationTokenNotFound],
            ExpireDelegationTokenRequest()
        ),
        MatrixRow(1...3, needs: [], DescribeDelegationTokenRequest()) { request, _, _ in
            request.owners = nil
        },
        MatrixRow(1...3, needs: [.cluster(.describe)], DescribeAclsRequest()) { request, _, _ in
            (request.resourceTypeFilter, request.operation, request.permissionType) = (1, 1, 1)
        },
        MatrixRow(
            1...3,
            needs: [.cluster(.alter)],
            effect: .change,
            CreateAclsRequest(of: [bobsAcl])
        ),
        MatrixRow(
            1...3,
            needs: [.cluster(.alter)],
            effect: .change,
            DeleteAclsRequest(ofPrincipals: ["User:alice"])
        ),
        MatrixRow(0...0, needs: [.cluster(.describe)], DescribeUserScramCredentialsRequest()),
        MatrixRow(
            0...0,
            needs: [.cluster(.alter)],
            effect: .change,
            AlterUserScramCredentialsRequest(setting: ["bob"])
        ),
        MatrixRow(0...1, needs: [.cluster(.describeConfigs)], DescribeClientQuotasRequest()),
        MatrixRow(
            0...1,
            needs: [.cluster(.alterConfigs)],
            effect: .change,
            AlterClientQuotasRequest()
        ) {
            request,
            _,
            _ in
            request.entries = [
                .init(of: [("user", "bob")], setting: [("producer_byte_rate", 1_000)])
            ]
        },
    ]
}
