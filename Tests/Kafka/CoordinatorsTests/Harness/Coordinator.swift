import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

/// A coordinator with its clock, its log and its clients' mailboxes.
final class Coordinator {
    let settings: GroupSettings
    private(set) var shard: GroupCoordinatorShard
    /// Milliseconds since the machine started.
    var now: Uptime = 1_000
    /// Milliseconds since 1970: another clock altogether.
    var wall: ClusterTime { ClusterTime(1_700_000_000_000 + now.rawValue) }
    /// Writes are committed as soon as they are asked for; otherwise by ``commit(code:)``.
    var commitsAtOnce = true
    var image = MetadataImage()
    /// Resolved by ``resolvePatterns()``.
    var patternQueries: [PatternQuery] = []
    /// Attempts to reach the leaders of share partitions that have no outcome yet.
    var shareCalls: [(group: String, intents: [ShareIntent])] = []
    private(set) var log: [CoordinatorRecord] = []
    private(set) var isLeading = true
    private(set) var underWay: [CoordinatorWrite] = []
    private var replies: [ReplyToken: GroupReply] = [:]
    private var outstanding: Set<ReplyToken> = []
    private var nextToken: UInt64 = 1
    private var nextSuffix = 1

    /// Groups begin without a delay unless a test is about it.
    init(delay: Milliseconds = 0, _ change: (inout GroupSettings) -> Void = { _ in }) {
        var settings = GroupSettings()
        settings.options.initialRebalanceDelay = delay
        change(&settings)
        self.settings = settings
        shard = GroupCoordinatorShard(settings: settings, clusterTime: { 0 }) { "" }
        shard = makeShard()
    }

    func makeShard() -> GroupCoordinatorShard {
        GroupCoordinatorShard(
            settings: settings,
            clusterTime: { [unowned self] in wall },
            image: { [unowned self] in image }
        ) { [unowned self] in
            defer { nextSuffix += 1 }
            return "\(nextSuffix)"
        }
    }

    // MARK: Requests

    @discardableResult
    func perform(_ body: (GroupCoordinatorShard, ReplyToken) -> GroupEffects) -> ReplyToken {
        let token = ReplyToken(nextToken)
        nextToken += 1
        outstanding.insert(token)
        take(body(shard, token))
        return token
    }

    func take(_ effects: GroupEffects) {
        for (token, reply) in effects.replies {
            expectNil(replies[token], "\(token) got two responses")
            replies[token] = reply
            outstanding.remove(token)
        }
        underWay += effects.writes
        for case .resolvePatterns(let query) in effects.actions { patternQueries.append(query) }
        for case .changeShareState(let group, let intents) in effects.actions {
            shareCalls.append((group, intents))
        }
        if commitsAtOnce { commit() }
    }

    /// Writes under way reach the log and are applied, all of them before the first is reported.
    ///
    /// With another `code` they are reported as failed all the same, as after a timeout.
    func commit(reporting code: ErrorCode = .none) {
        let writes = underWay
        underWay = []
        for record in writes.flatMap(\.records) {
            log.append(record)
            shard.replay(
                record,
                from: RecordOrigin(offset: Offset(Int64(log.count - 1))),
                isLoading: !isLeading
            )
        }
        for write in writes { take(shard.appendFinished(write.id, code, now: now)) }
    }

    func fail(_ code: ErrorCode) {
        let writes = underWay
        underWay = []
        for write in writes { take(shard.appendFinished(write.id, code, now: now)) }
    }

    /// Lets time pass, in small steps, as the node does.
    func wait(_ milliseconds: Milliseconds) {
        let end = now + milliseconds
        while now < end {
            now = min(end, now + 50)
            if isLeading { take(shard.expire(now: now)) }
        }
    }

    /// Lets time pass without anybody looking.
    func pass(_ milliseconds: Milliseconds) { now += milliseconds }

    /// What another node makes of the log.
    func replayed() -> GroupCoordinatorShard {
        let other = makeShard()
        for (offset, record) in log.enumerated() {
            other.replay(record, from: RecordOrigin(offset: Offset(Int64(offset))), isLoading: true)
        }
        return other
    }

    /// The node restarts; ``lead()`` when it is to coordinate again.
    func restart() {
        underWay = []
        isLeading = false
        shard = replayed()
    }

    func lead(epoch: LeaderEpoch = 1) {
        isLeading = true
        take(shard.lead(epoch: epoch, now: now))
    }

    func loseLead() {
        isLeading = false
        take(shard.unload())
    }

    /// Takes in what another coordinator has written.
    func follow(_ records: [CoordinatorRecord]) {
        for record in records {
            log.append(record)
            shard.replay(
                record,
                from: RecordOrigin(offset: Offset(Int64(log.count - 1))),
                isLoading: true
            )
        }
    }

    // MARK: Replies

    func isWaiting(_ token: ReplyToken) -> Bool { outstanding.contains(token) }

    func reply(_ token: ReplyToken, _ place: SourceLocation) throws -> GroupReply {
        try #require(replies[token], "\(token) has no response", sourceLocation: place)
    }

    func joined(
        _ token: ReplyToken,
        _ place: SourceLocation = #_sourceLocation
    ) throws -> JoinGroupResponse {
        guard case .join(let response) = try reply(token, place) else { throw WrongReply() }
        return response
    }

    func synced(
        _ token: ReplyToken,
        _ place: SourceLocation = #_sourceLocation
    ) throws -> SyncGroupResponse {
        guard case .sync(let response) = try reply(token, place) else { throw WrongReply() }
        return response
    }

    struct WrongReply: Error {}
}

extension JoinGroupResponse {
    var code: ErrorCode? { ErrorCode(rawValue: errorCode) }
}

extension SyncGroupResponse {
    var code: ErrorCode? { ErrorCode(rawValue: errorCode) }
    var text: String { String(decoding: assignment.array, as: UTF8.self) }
}
