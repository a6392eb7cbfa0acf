import Platform

/// The node behind the routes under `/admin/links`; it is called on an event loop.
package protocol LinkBackend: Sendable {
    func respond(
        to request: LinkRequest,
        for audience: LinkAudience
    ) async throws(ConsoleError) -> JSONValue
}

/// Which topics a response may name.
package enum LinkAudience: Sendable {
    case unrestricted
    /// Issues are only counted, since they may name any topic or group.
    case restricted(mayDescribe: @Sendable (String) -> Bool)
}

/// A request about links; `topics` are patterns, and `nil` stands for the whole link.
package enum LinkRequest: Sendable, Equatable {
    /// The settings of a link; `nil` keeps the default, or the current value.
    package struct Options: Sendable, Equatable {
        package var bootstrap: [SocketAddress]?
        /// Empty for none.
        package var credentials: String?
        package var topics: [String]?
        package var excludedTopics: [String]?
        package var groups: [String]?
        package var excludedGroups: [String]?
        package var copiesAcls: Bool?
        package var copiesQuotas: Bool?
        package var copiesUsers: Bool?
        /// 0 for no limit.
        package var bytesPerSecond: Int?
        package var startTime: Int?
        /// In milliseconds; -1 for no limit.
        package var retention: Int?

        package init(bootstrap: [SocketAddress]? = nil) { self.bootstrap = bootstrap }
    }

    package struct PromotionOptions: Sendable, Equatable {
        package static let maxWaitMilliseconds: Milliseconds = 20_000

        /// The ids of the differences that do not stop the promotion.
        package var accepted: [String]
        /// The caller has seen the plan and stopped the writers, so the promotion begins without
        /// another plan.
        package var isFenced: Bool
        /// How long the response waits for the promotion to end.
        package var waitMilliseconds: Milliseconds
        /// The request has none of these options, like a request of release 0.3.0.
        package var isFromEarlierRelease = false

        package init(
            accepted: [String] = [],
            isFenced: Bool = false,
            waitMilliseconds: Milliseconds = 0
        ) {
            self.accepted = accepted
            self.isFenced = isFenced
            self.waitMilliseconds = waitMilliseconds
        }
    }

    /// A promoted topic, as the status of the promoting cluster describes it.
    package struct PromotedTopic: Sendable, Equatable {
        package let name: String
        package let topicID: String
        package let sourceTopicID: String
        package let offsets: [Int64]
        /// In milliseconds since 1970; a compacted topic counts as behind since then.
        package let promotedAt: Int64

        package init(
            name: String,
            topicID: String,
            sourceTopicID: String,
            offsets: [Int64],
            promotedAt: Int64
        ) {
            self.name = name
            self.topicID = topicID
            self.sourceTopicID = sourceTopicID
            self.offsets = offsets
            self.promotedAt = promotedAt
        }
    }

    case list
    case status(String)
    case create(String, Options, isReverse: Bool = false, isDryRun: Bool = false)
    case alter(String, Options)
    case pause(String, topics: [String]? = nil)
    case resume(String, topics: [String]? = nil)
    /// With `isBack`, compares what this cluster has received since the promotion.
    case compare(String, topics: [String]? = nil, isBack: Bool = false)
    case promote(
        String,
        topics: [String]? = nil,
        isForced: Bool = false,
        isDryRun: Bool = false,
        options: PromotionOptions = PromotionOptions()
    )
    case rejoin(String, [PromotedTopic], mayMoveAside: Bool = false)
    case delete(String)
}
