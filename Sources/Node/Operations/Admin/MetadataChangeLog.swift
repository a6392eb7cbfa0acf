import ClusterMetadata
import KafkaProtocol
import Platform
import Synchronization

/// Logs the changes of brokers and topics that this node applies.
package final class MetadataChangeLog: Sendable {
    /// A change of more topics than this is logged in a single line.
    private static let maxTopicLines = 10

    private struct Member {
        let broker: MetadataImage.Broker
        let fencing: LastingCondition
    }

    private let clock: any Clock
    private let log = Logger("metadata")
    /// `nil` while the node replays what happened before it started.
    private let members = Mutex<[NodeID: Member]?>(nil)

    private let lastImage = Mutex(MetadataImage())
    private let settings: SettingChangeLog

    package init(clock: any Clock) {
        self.clock = clock
        settings = SettingChangeLog(log, clock: clock)
    }

    /// Starts logging the changes that follow `image`.
    package func start(at image: MetadataImage) {
        var known: [NodeID: Member] = [:]
        for broker in image.brokers {
            let fencing = LastingCondition(clock: clock)
            if broker.isFenced { reportFenced(broker, fencing) }
            known[broker.id] = Member(broker: broker, fencing: fencing)
        }
        lastImage.withLock { $0 = image }
        members.withLock { [known] in $0 = known }
    }

    /// Logs a change; called on the metadata's event loop.
    package func changed(_ delta: MetadataDelta, to image: MetadataImage) {
        guard var known = members.withLock({ $0 }) else { return }
        for broker in delta.brokers {
            let fencing = known[broker.id]?.fencing ?? LastingCondition(clock: clock)
            report(broker, was: known[broker.id]?.broker, fencing)
            known[broker.id] = Member(broker: broker, fencing: fencing)
        }
        for broker in delta.removedBrokers {
            known[broker.id] = nil
            log.info("a broker was removed from the cluster", ["broker": "\(broker.id)"])
        }
        members.withLock { [known] in $0 = known }
        report(delta.deletedTopics, "deleted")
        report(delta.createdTopics, "created")
        settings.report(delta, from: lastImage.withLock { exchange(&$0, with: image) }, to: image)
        let pairs = delta.createdTopics.filter { $0.partitions.first?.replicas.count == 2 }
        if let first = pairs.first {
            log.warning(
                "a new topic has two replicas, which tolerate no failure; give it three",
                ["topic": first.name, "topics": "\(pairs.count)"]
            )
        }
    }

    private func report(
        _ broker: MetadataImage.Broker,
        was old: MetadataImage.Broker?,
        _ fencing: LastingCondition
    ) {
        let id = "\(broker.id)"
        if old?.registration.incarnation != broker.registration.incarnation {
            log.info(
                old == nil ? "a broker joined the cluster" : "a broker registered again",
                ["broker": id, "rack": broker.rack ?? "none"]
            )
        }
        if broker.isStopping, old?.isStopping != true {
            log.info("a broker is stopping", ["broker": id])
        }
        if broker.mayBeReplaced, old?.mayBeReplaced != true {
            log.info("a broker's data directory may be replaced", ["broker": id])
        }
        guard !broker.isFenced else { return reportFenced(broker, fencing) }
        fencing.ended { log.info("a broker is no longer fenced", ["broker": id, "seconds": $0]) }
    }

    private func reportFenced(_ broker: MetadataImage.Broker, _ fencing: LastingCondition) {
        fencing.holds {
            log.warning(
                "a broker is fenced: the metadata leader gets no heartbeats from it",
                ["broker": "\(broker.id)"]
            )
        }
    }

    private func report(_ topics: [MetadataImage.Topic], _ verb: String) {
        guard topics.count <= Self.maxTopicLines else {
            return log.info(
                "topics were \(verb)",
                ["topics": "\(topics.count)", "first": topics[0].name]
            )
        }
        for topic in topics {
            log.info(
                "a topic was \(verb)",
                ["topic": topic.name, "partitions": "\(topic.partitions.count)"]
            )
        }
    }
}
