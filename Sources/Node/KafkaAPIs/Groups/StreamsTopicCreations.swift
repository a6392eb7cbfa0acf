import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import Synchronization

/// Creates the internal topics of streams groups in the background, for the member that found them
/// missing: under its ACLs and its quota, and in the audit log under its name.
final class StreamsTopicCreations: Sendable {
    typealias Topic = StreamsGroupTopologyValue.TopicInfo

    private enum Attempt {
        case running
        /// Reported, and not repeated, until that time.
        case failed(String, until: MonotonicTime)
    }

    /// Groups with a running or a recently failed attempt; others wait for their turn.
    private static let maxGroups = 1_000
    /// Longer than the default heartbeat interval, so that members see the failure.
    private static let retryDelay = Nanoseconds.seconds(10)

    private let creator: TopicCreator
    private let quotas: ClientQuotas
    private let clock: any Clock
    /// By group id.
    private let attempts = Mutex<[String: Attempt]>([:])

    init(creator: TopicCreator, quotas: ClientQuotas, clock: any Clock) {
        self.creator = creator
        self.quotas = quotas
        self.clock = clock
    }

    /// Returns at once, with the reason why the topics are not being created, or `nil` if they are.
    func begin(_ topics: [Topic], of group: String, for context: RequestContext) -> String? {
        for topic in topics where context.access.denial(ofCreating: topic.name) != nil {
            return "creating \(topic.name) needs Create on that topic or on the cluster"
        }
        let now = clock.monotonic
        let (starts, failure) = attempts.withLock { attempts -> (Bool, String?) in
            attempts = attempts.filter {
                if case .failed(_, let until) = $0.value { until > now } else { true }
            }
            switch attempts[group] {
            case .running: return (false, nil)
            case .failed(let reason, _): return (false, reason)
            case nil where attempts.count >= Self.maxGroups:
                return (false, "the node is creating the topics of \(Self.maxGroups) other groups")
            case nil:
                attempts[group] = .running
                return (true, nil)
            }
        }
        guard starts else { return failure }
        Task(executorPreference: context.client.loop) { [self] in
            let failure = await create(topics, for: context)
            let until = clock.monotonic + Self.retryDelay
            attempts.withLock { attempts in
                guard case .running = attempts[group] else {
                    preconditionFailure("the topics of a group were created twice at once")
                }
                attempts[group] = failure.map { .failed($0, until: until) }
            }
        }
        return nil
    }

    /// Stops at the first failure, and returns it.
    private func create(_ topics: [Topic], for context: RequestContext) async -> String? {
        var quota = MutationQuota(quotas, for: context, strictVersion: 0)
        for topic in topics {
            let new = NewTopic(
                name: topic.name,
                partitions: topic.partitions,
                replicationFactor: topic.replicationFactor == 0 ? -1 : topic.replicationFactor,
                configs: topic.topicConfigs.map { ($0.key, $0.value) }
            )
            let (resource, action) = ("topic:\(topic.name)", "create for a streams group")
            do {
                try await quota.spend(Int(topic.partitions)) { () async throws(MetadataError) in
                    _ = try await creator.create(new, for: context.identity)
                }
                context.access.audit(.init(resource, action, code: 0))
            } catch {
                // This node's image may not have shown the topic yet.
                if error.code == .topicAlreadyExists { continue }
                context.access.audit(.init(resource, action, code: error.code.rawValue))
                // The reason may quote a configuration of any length.
                let reason = String.UnicodeScalarView(error.message.unicodeScalars.prefix(1_000))
                return "creating \(topic.name) failed: \(String(reason))"
            }
        }
        return nil
    }
}
