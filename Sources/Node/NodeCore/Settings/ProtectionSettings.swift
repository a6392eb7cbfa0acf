import ClusterMetadata
import KafkaMessages
import Security
import ServerDefaults

extension ProtectionOptions {
    /// The fewest replicas that a coordinator's topic should have.
    package func replicas(of topic: InternalTopic, in image: MetadataImage) -> Int {
        if topic == .consumerOffsets, let offsetsReplicas { return offsetsReplicas }
        if topic == .transactionState, let transactionReplicas { return transactionReplicas }
        // Two replicas tolerate no more failures than one.
        return image.brokers.count { !$0.isDraining } >= 3 ? 3 : 1
    }
}

extension NodePolicy {
    package init(_ settings: BrokerSettings) {
        self.init()
        waived = settings.waivedProtections
        let acls = settings.authorization
        if acls.isEnabled {
            wanted.protections.insert(.acls)
            wanted.exemptions.allowsEveryone = acls.allowsEveryoneWithoutAcls
            wanted.exemptions.superUsers = Set(
                acls.superUsers.compactMap { Principal(String(wireBytes: $0.description.utf8)) }
            )
        }
        if acls.readsGroups { wanted.protections.insert(.groups) }
        let open = settings.listeners.count(where: \.admitsAnonymousClients)
        if open == 0 {
            wanted.protections.insert(.login)
        } else if open < settings.listeners.count {
            // A mix of open and authenticated listeners shows that the open ones are intended.
            waived.insert(.login)
        }
        if !settings.protection.allowsTopicDeletion { wanted.protections.insert(.noTopicDeletion) }
        for key in RetentionDefault.allCases {
            wanted.retention[key] = settings.brokerConfigs[key.brokerKey]
        }
        waived.subtract(wanted.protections)
    }
}
