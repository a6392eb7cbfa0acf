import ClusterMetadata
import Coordinators
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import ServerDefaults
import ShareDelivery

package typealias GroupService = CoordinatorService<GroupDriver>

/// Runs the group coordinator on the partitions of `__consumer_offsets`.
package struct GroupDriver: CoordinatorDriver {
    package static let topic = InternalTopic.consumerOffsets

    /// The number of names that one job of the pattern worker matches, so that groups take turns on
    /// it.
    private static let namesPerJob = 512

    let settings: GroupSettings
    let published: PublishedImage
    let patternWorker: Worker
    var authorizer: Authorizer?
    // Weak, because it owns the partitions, which own their driver.
    weak var shareState: ShareStateClient?

    package init(
        settings: GroupSettings,
        published: PublishedImage,
        patternWorker: Worker,
        authorizer: Authorizer? = nil,
        shareState: ShareStateClient? = nil
    ) {
        self.settings = settings
        self.published = published
        self.patternWorker = patternWorker
        self.authorizer = authorizer
        self.shareState = shareState
    }

    package var retentionInterval: Nanoseconds {
        settings.options.retentionCheckInterval.inNanoseconds
    }

    package var expiryAge: Milliseconds {
        published.read { GroupConfigurationResolver($0).offsetsRetention }
            ?? settings.options.offsetsRetention
    }

    package var snapshots: SnapshotPolicy {
        SnapshotPolicy(leastRecords: settings.snapshotRecords, keptRecords: settings.keptRecords)
    }

    package func makeShard(
        partition: Int32,
        clock: ClusterClock,
        generator: SeededGenerator
    ) -> GroupCoordinatorShard {
        var generator = generator
        return GroupCoordinatorShard(
            settings: settings,
            clusterTime: { clock.now },
            mayExpire: { clock.mayExpire(after: $0) },
            image: { published.current },
            observer: GroupLog(clock: clock.system),
            memberSuffix: { Self.memberSuffix(&generator) }
        )
    }

    package func perform(_ action: GroupAction, for leader: CoordinatorLeader<Self>) async {
        switch action {
        case .resolvePatterns(let query): await resolve(query, for: leader)
        case .changeShareState(let group, let intents): await send(intents, of: group, for: leader)
        }
    }

    /// An intent is held back until its partition's state is saved, if an act awaits that.
    private func send(
        _ intents: [ShareIntent],
        of group: String,
        for leader: CoordinatorLeader<Self>
    ) async {
        guard let unsaved = await saveStates(of: group, for: leader) else { return }
        let indices = intents.indices.filter {
            !unsaved.contains(.init(topicID: intents[$0].topicID, partition: intents[$0].partition))
        }
        let changes = indices.map { ShareStateChange(intents[$0]) }
        guard let sent = await shareState?.change(group: group, changes, on: leader.loop) else {
            return
        }
        var codes = intents.map { _ in ErrorCode.leaderNotAvailable }
        for (index, code) in zip(indices, sent) { codes[index] = code }
        await leader.run { [codes] in $0.shares.stateChanged(intents, codes, of: group, now: $1) }
    }

    /// - Returns: The partitions that are still unsaved; `nil` once the leadership has ended.
    private func saveStates(
        of group: String,
        for leader: CoordinatorLeader<Self>
    ) async -> Set<SharePartitionID>? {
        func unsaved() async -> [SharePartitionID]? {
            await leader.read { $0.shares.unsavedPartitions(of: group) }?
                .map { SharePartitionID(topicID: $0.topic, partition: $0.index) }
        }
        guard let partitions = await unsaved() else { return nil }
        guard !partitions.isEmpty else { return [] }
        let results = await shareState?.read(group: group, partitions, on: leader.loop) ?? []
        let states = zip(partitions, results).filter { $1.error == .none }
            .map { (topic: $0.topicID, index: $0.partition, state: $1.state) }
        _ = await leader.request { $0.shares.save(states, of: group, token: $1, now: $2) }
        return await unsaved().map(Set.init)
    }

    private func resolve(_ query: PatternQuery, for leader: CoordinatorLeader<Self>) async {
        let names = await patternWorker.run { query.topicNames }
        var matches: [String: [String]] = [:]
        for pattern in query.patterns {
            let visibility = query.visibility[pattern]
            // A new coordinator learns which principal owns the pattern from the member's next
            // heartbeat.
            if visibility == nil, authorizer?.enforcesAcls == true { continue }
            var found: [String] = []
            for start in stride(from: 0, to: names.count, by: Self.namesPerJob) {
                guard await leader.isCurrent() else { return }
                let part = names[start...].prefix(Self.namesPerJob)
                found += await patternWorker.run {
                    PatternQuery.matches(of: pattern, in: part).filter {
                        visibility?.isVisible($0) ?? true
                    }
                }
            }
            matches[pattern] = found
        }
        await leader.run { [matches] shard, now in
            shard.patternsResolved(matches, of: query.group, now: now)
        }
    }

    package func clientDisconnected(
        _ token: ReplyToken,
        key: String,
        in shard: GroupCoordinatorShard,
        now: Uptime
    ) -> GroupEffects {
        shard.clientIsGone(token, group: key, now: now)
    }

    /// 128 random bits, written like a UUID.
    private static func memberSuffix(_ generator: inout SeededGenerator) -> String {
        let digits = [generator.next(), generator.next()].map { number in
            let text = String(number, radix: 16)
            return String(repeating: "0", count: 16 - text.count) + text
        }.joined()
        var text = ""
        for (index, digit) in digits.enumerated() {
            if [8, 12, 16, 20].contains(index) { text += "-" }
            text.append(digit)
        }
        return text
    }
}

extension ShareStateChange {
    fileprivate init(_ intent: ShareIntent) {
        let start: Action? = intent.start.map { .start($0) }
        self.init(
            topicID: intent.topicID,
            partition: intent.partition,
            stateEpoch: intent.stateEpoch,
            action: intent.progress.map { .restore($0) } ?? start ?? .delete
        )
    }
}
