import Platform

/// A route under `/admin/links`; it also parses the body of its request.
package enum LinkRoute: Sendable {
    package enum Action: String, CaseIterable, Sendable {
        case create, alter, pause, resume, promote, failover, rejoin, delete
    }

    private enum Direction: String, CaseIterable {
        case forward, back
    }

    case list
    case status(String)
    /// Changes nothing, but has a body and asks the source.
    case compare(String)
    case change(String, Action)

    package static let prefix = "/admin/links"
    /// Larger than for other routes, because a rejoin lists an offset for each partition.
    package static let maxBodyBytes = 256 << 10

    private static let options = [
        "bootstrap", "credentials", "topics", "exclude_topics", "groups", "exclude_groups", "acls",
        "quotas", "users", "bytes_per_second", "retention_ms",
    ]

    package static func serves(_ path: String) -> Bool { (path + "/").hasPrefix(prefix + "/") }

    /// `nil` for an unknown path.
    init?(_ path: String) {
        let parts = path.dropFirst(Self.prefix.count)
            .split(separator: "/", omittingEmptySubsequences: false).dropFirst().map(String.init)
        guard Self.serves(path), !parts.contains("") else { return nil }
        switch parts.count {
        case 0: self = .list
        case 1: self = .status(parts[0])
        case 2 where parts[1] == "compare": self = .compare(parts[0])
        case 2:
            guard let action = Action(rawValue: parts[1]) else { return nil }
            self = .change(parts[0], action)
        default: return nil
        }
    }

    static var templates: [String] {
        [prefix, prefix + "/{name}", prefix + "/{name}/compare"]
            + Action.allCases.map { "\(prefix)/{name}/\($0)" }
    }

    func request(body: [UInt8]) throws(ConsoleError) -> LinkRequest {
        let body = body.isEmpty ? Array("{}".utf8) : body
        switch self {
        case .list: return .list
        case .status(let name): return .status(name)
        case .compare(let name):
            let given = try ConsoleParameters(body: body, allowed: ["topics", "direction"])
            let direction = try given.choice("direction", default: Direction.forward)
            return .compare(name, topics: try given.patterns("topics"), isBack: direction == .back)
        case .change(let name, let action): return try Self.request(action, of: name, body: body)
        }
    }

    private static func request(
        _ action: Action,
        of name: String,
        body: [UInt8]
    ) throws(ConsoleError) -> LinkRequest {
        func read(_ allowed: [String]) throws(ConsoleError) -> ConsoleParameters {
            try ConsoleParameters(body: body, allowed: allowed)
        }
        switch action {
        case .create:
            let given = try read(options + ["start_time_ms", "reverse", "dry_run"])
            return .create(
                name,
                try LinkRequest.Options(given),
                isReverse: try given.flag("reverse", default: false),
                isDryRun: try given.flag("dry_run", default: false)
            )
        case .alter: return .alter(name, try LinkRequest.Options(try read(options)))
        case .pause: return .pause(name, topics: try read(["topics"]).patterns("topics"))
        case .resume: return .resume(name, topics: try read(["topics"]).patterns("topics"))
        case .promote, .failover:
            let given = try read(
                ["topics", "dry_run", "wait_ms"] + (action == .promote ? ["accept", "fenced"] : [])
            )
            return .promote(
                name,
                topics: try given.patterns("topics"),
                isForced: action == .failover,
                isDryRun: try given.flag("dry_run", default: false),
                options: try LinkRequest.PromotionOptions(given)
            )
        case .rejoin:
            let given = try read(["topics", "move_aside"])
            let topics = try given.list(
                "topics",
                of: "objects with name, topic_id, source_topic_id, offsets and promoted_ms",
                LinkRequest.PromotedTopic.init
            )
            return .rejoin(name, topics, mayMoveAside: try given.flag("move_aside", default: false))
        case .delete:
            _ = try read([])
            return .delete(name)
        }
    }
}

extension ConsoleParameters {
    fileprivate func patterns(_ name: String) throws(ConsoleError) -> [String]? {
        has(name) ? try list(name, of: "patterns", \.stringValue) : nil
    }
}

extension LinkRequest.Options {
    fileprivate init(_ given: ConsoleParameters) throws(ConsoleError) {
        self.init()
        if given.has("bootstrap") {
            bootstrap = try given.list("bootstrap", of: "addresses as HOST:PORT") {
                $0.stringValue.flatMap { $0.hasPrefix(":") ? nil : SocketAddress($0) }
            }
        }
        if given.has("credentials") { credentials = try given.text("credentials") }
        topics = try given.patterns("topics")
        excludedTopics = try given.patterns("exclude_topics")
        groups = try given.patterns("groups")
        excludedGroups = try given.patterns("exclude_groups")
        if given.has("acls") { copiesAcls = try given.flag("acls") }
        if given.has("quotas") { copiesQuotas = try given.flag("quotas") }
        if given.has("users") { copiesUsers = try given.flag("users") }
        if given.has("bytes_per_second") { bytesPerSecond = try given.integer("bytes_per_second") }
        if given.has("start_time_ms") { startTime = try given.integer("start_time_ms") }
        if given.has("retention_ms") {
            retention = try given.integer("retention_ms", in: -1...Int.max)
        }
    }
}

extension LinkRequest.PromotionOptions {
    fileprivate init(_ given: ConsoleParameters) throws(ConsoleError) {
        self.init(
            accepted: try given.list("accept", of: "ids of differences, as KIND:NAME", default: [])
            {
                $0.stringValue.flatMap { $0.contains(":") && $0.utf8.count <= 4_096 ? $0 : nil }
            },
            isFenced: try given.flag("fenced", default: false),
            waitMilliseconds: try Milliseconds(
                given.integer(
                    "wait_ms",
                    in: 0...Int(Self.maxWaitMilliseconds.rawValue),
                    default: 0
                )
            )
        )
        isFromEarlierRelease = !["accept", "fenced", "wait_ms"].contains { given.has($0) }
    }
}

extension LinkRequest.PromotedTopic {
    fileprivate init?(_ value: JSONValue) {
        guard let name = value["name"]?.stringValue, let id = value["topic_id"]?.stringValue,
            let sourceID = value["source_topic_id"]?.stringValue,
            let listed = value["offsets"]?.arrayValue,
            let time = value["promoted_ms"]?.integerValue
        else { return nil }
        let offsets = listed.compactMap(\.integerValue).filter { $0 >= 0 }
        guard offsets.count == listed.count else { return nil }
        self.init(
            name: name,
            topicID: id,
            sourceTopicID: sourceID,
            offsets: offsets,
            promotedAt: time
        )
    }
}

extension AdminCaller {
    var linkAudience: LinkAudience {
        guard let acls,
            !acls.mayDescribeEveryTopic(identity) || !acls.mayDescribeEveryGroup(identity)
        else { return .unrestricted }
        return .restricted { mayDescribe(topic: $0) }
    }
}

extension ConsoleCaller {
    package var linkAudience: LinkAudience { admin.linkAudience }
}
