import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform

/// Finds the warnings about a share group's configuration, by this node's metadata.
package struct QueueInspector: Sendable {
    package let authorizer: Authorizer
    let staticConfigs: [String: String]

    /// Without topics, returns the warnings for a topic with the cluster's defaults.
    package func warnings(of group: String, topics: [String]) -> [QueueWarning] {
        let (image, access) = (authorizer.published.current, DeadLetterAccess(authorizer))
        return QueueAudit(image).queueWarnings(
            of: group,
            topics: topics,
            staticBroker: staticConfigs
        )
            + topics.compactMap { access.warning(of: group, reading: $0, in: image) }
    }

    package func warnings(ofDeadLetterTopicOf group: String) -> [QueueWarning] {
        QueueAudit(authorizer.published.current).deadLetterTopicWarnings(
            of: group,
            staticBroker: staticConfigs
        )
    }
}

extension QueueWarning {
    package func write(to log: Logger) {
        log.warning(
            "a queue needs attention",
            ["kind": kind.rawValue, "detail": EventLog.value(message)]
        )
    }
}

/// Asks the coordinators which share groups have started in which topics.
package protocol ShareGroupDirectory: Sendable {
    /// Sorted; `nil` if the group's coordinator does not respond.
    func topics(ofShareGroup id: String) async -> [String]?
    /// Sorted; without the groups of coordinators that do not respond.
    func shareGroups(reading topic: String) async -> (ids: [String], isComplete: Bool)
}
