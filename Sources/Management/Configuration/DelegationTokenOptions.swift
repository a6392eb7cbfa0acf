import Platform
import Security
import ServerDefaults

extension DelegationTokenOptions {
    static let settings = SettingGroup(
        heading: "Delegation tokens",
        settings: [
            Setting(
                "delegation.token.secret.key",
                optional: \.delegationTokens.secretKey,
                .secret("a random text"),
                aliases: ["delegation.token.master.key"],
                "Turns delegation tokens on. It must be the same on every node; a new one ends all tokens."
            ),
            Setting(
                "delegation.token.expiry.time.ms",
                \.delegationTokens.renewPeriod,
                .duration(.milliseconds, 1...Int.max),
                "Time for which a new or renewed token is valid."
            ),
            Setting(
                "delegation.token.max.lifetime.ms",
                \.delegationTokens.maxLifetime,
                .duration(.milliseconds, 1...Int.max),
                "Age beyond which no renewal keeps a token valid."
            ),
        ]
    )
}
