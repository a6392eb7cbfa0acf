import ClusterMetadata
import KafkaMessages
import Platform

/// The consumer groups of a shard, with the resolution of their patterns and their migration.
final class ConsumerGroups: ReconciledGroups {
    struct State: LeaderState {
        var patterns = PatternRefresh()
        var visibility: [String: any TopicVisibility] = [:]
    }

    unowned let context: GroupContext
    let table: GroupTable<ConsumerGroup, State>
    let migration: GroupMigration

    init(_ context: GroupContext, classicGroups: ClassicGroups) {
        self.context = context
        table = GroupTable(context)
        migration = GroupMigration(context: context, classicGroups: classicGroups)
    }

    func draft(of id: String) -> ConsumerDraft {
        ConsumerDraft(
            table[id]?.group ?? ConsumerGroup(id: id),
            image: context.image(),
            settings: context.settings.consumer
        )
    }

    func sessionTimeout(of member: MemberSubscription, in id: String) -> Int32 {
        member.classicMemberMetadata?.sessionTimeoutMs
            ?? context.settings.consumer.overridden(for: id, in: context.image()).sessionTimeout
    }

    func followUp(_ id: String, now: Uptime, _ effects: inout GroupEffects) {
        guard let entry = table[id] else { return }
        if !entry.group.patterns.elements.isEmpty {
            let image = context.image()
            let isIncomplete = entry.group.hasUnresolvedPatterns
            if entry.state.patterns.begin(TopicsVersion(image), isIncomplete, now: now) {
                let patterns = entry.group.patterns.elements.sorted()
                effects.actions.append(
                    .resolvePatterns(
                        PatternQuery(
                            group: id,
                            patterns: patterns,
                            image: image,
                            visibility: entry.state.visibility
                        )
                    )
                )
            }
        }
        migration.downgradeIfAllClassic(entry.group, &effects)
    }

    /// The failed write may have held resolved patterns, so they are resolved again.
    func writeFailed(of id: String) { table[id]?.state.patterns.invalidate() }

    /// Records which topics a member with this pattern may see; an ACL change resolves the pattern
    /// again.
    func note(_ visibility: any TopicVisibility, for pattern: String, in id: String) {
        guard let entry = table[id] else { return }
        let before = entry.state.visibility.updateValue(visibility, forKey: pattern)
        guard before?.revision != visibility.revision else { return }
        entry.state.patterns.invalidate()
        entry.state.visibility = entry.state.visibility.filter { entry.group.patterns[$0.key] > 0 }
    }

    /// Commits the topics that the patterns of a ``PatternQuery`` match.
    func resolved(
        _ matches: [String: [String]],
        of id: String,
        now: Uptime,
        _ effects: inout GroupEffects
    ) {
        guard table[id]?.state.patterns.end(now: now) == true else { return }
        var draft = draft(of: id)
        for (pattern, topics) in matches.sorted(by: { $0.key < $1.key }) {
            draft.resolve(pattern, to: topics, clusterTime: context.clusterTime())
        }
        // The member's next heartbeat resolves the patterns again.
        guard (try? checkMemory(for: draft)) != nil else {
            table[id]?.state.patterns.invalidate()
            return
        }
        draft.updateEpoch(checksTopics: false)
        commit(draft, for: nil, now: now, &effects)
    }
}
