import ServerDefaults

extension ProtectionOptions {
    static let settings = SettingGroup(
        heading: "Protections",
        settings: [
            Setting(
                "delete.topic.enable",
                \.protection.allowsTopicDeletion,
                .flag,
                "With false, topics cannot be deleted, until it is set to true on every node."
            ),
            Setting(
                "unsafe.delete.internal.topics",
                \.protection.allowsInternalTopicDeletion,
                .flag,
                "Let clients delete __consumer_offsets and __transaction_state, which loses all committed offsets or leaves open transactions hanging."
            ),
            Setting(
                "allow.anonymous.clients",
                \.protection.allowsAnonymousClients,
                .flag,
                "Serve clients on listeners without authentication, although the cluster has demanded a login so far."
            ),
            Setting(
                "offsets.topic.replication.factor",
                optional: \.protection.offsetsReplicas,
                .count(1...Int(Int16.max)),
                "The fewest replicas that __consumer_offsets is created with; 3 if there are three nodes. A higher default.replication.factor wins."
            ),
            Setting(
                "transaction.state.log.replication.factor",
                optional: \.protection.transactionReplicas,
                .count(1...Int(Int16.max)),
                "The same for __transaction_state."
            ),
        ]
    )
}
