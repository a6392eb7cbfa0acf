import Platform
import ServerDefaults

/// The node passes the given values on by name, since dynamic values override them.
package struct BalancerOptions: Sendable, Equatable {
    package var isEnabled: Bool?
    package var healAfterMilliseconds: Milliseconds = 900_000

    static let settings = SettingGroup(
        heading: "Healing and balancing",
        settings: [
            Setting(
                "auto.balance.enable",
                optional: \.balancer.isEnabled,
                .flag,
                "Whether the cluster heals and balances itself. Unset, it does unless it began before release 0.5.0. The value of the metadata's leader counts."
            ),
            Setting(
                "auto.heal.after.ms",
                \.balancer.healAfterMilliseconds,
                .duration(.milliseconds, 1_000...1 << 40),
                "How long a node is down before its replicas are replaced. The value of the metadata's leader counts."
            ),
            Setting(
                "disk.timeout.ms",
                \.broker.diskTimeoutMilliseconds,
                .duration(.milliseconds, 1_000...86_400_000),
                "How long a write may take before the node's disk counts as failed, and the node as down for healing."
            ),
        ]
    )
}
