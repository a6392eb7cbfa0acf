import ControlPlane
import RecordAPIs

extension SupportedAPIs {
    static let securityAPIs: [API] = [
        API { DescribeAclsHandler(store: $0.securityStore) },
        API { CreateAclsHandler(store: $0.securityStore) },
        API { DeleteAclsHandler(store: $0.securityStore) },
        API { DescribeClientQuotasHandler(store: $0.securityStore) },
        API { AlterClientQuotasHandler(store: $0.securityStore) },
        API { _ in SaslHandshakeHandler() },
        API { _ in SaslAuthenticateHandler() },
        API {
            DescribeUserScramCredentialsHandler(
                store: $0.securityStore,
                authorizer: $0.metadata.authorizer
            )
        },
        API { AlterUserScramCredentialsHandler(store: $0.securityStore) },
        API { CreateDelegationTokenHandler(service: $0.tokenService) },
        API { RenewDelegationTokenHandler(service: $0.tokenService) },
        API { ExpireDelegationTokenHandler(service: $0.tokenService) },
        API { DescribeDelegationTokenHandler(service: $0.tokenService) },
    ]

    private var tokenService: DelegationTokenService {
        DelegationTokenService(
            store: securityStore,
            tokens: delegationTokens,
            hashing: tokenHashing
        )
    }

    private var securityStore: SecurityStore {
        SecurityStore(cache: cache, metadata: metadata, worker: worker, clock: clock)
    }
}
